import assert from "node:assert/strict";
import { copyFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { prepareArchitecture } from "../../server/nodes/image/cross-build.ts";
import { readDefinition } from "../../server/nodes/image/definition.ts";
import { runInside } from "../../server/nodes/image/inside.ts";
import { runMmdebstrap } from "../../server/nodes/image/mmdebstrap.ts";
import { silentLog } from "../../server/base/lib/log.ts";
import { architectureNames, hostArchitecture } from "../../server/state/model/image-architecture.ts";
import { imageDefinitions, pinnedNode } from "../../server/paths.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

const architecture = hostArchitecture === "amd64" ? "arm64" : "amd64";
const names = architectureNames[architecture];

test("Debian's packages and the downloaded Node of the other architecture run in a build", async (t) => {
  const [definitionDirectory, directory] = [temporaryDirectory(t), temporaryDirectory(t)];
  const root = join(directory, "root");
  writeFileSync(
    join(definitionDirectory, "customize.sh"),
    '#!/bin/sh\nchroot "$1" uname -m >"$1/machine"\n',
    { mode: 0o755 },
  );
  const { signal } = new AbortController();
  const options = await prepareArchitecture({
    architecture,
    nodeBinary: pinnedNode,
    environment: process.env,
    signal,
    log: silentLog,
  });
  await runMmdebstrap({
    ...options,
    definition: {
      ...readDefinition(join(imageDefinitions, "busybox")),
      variant: "essential",
      packages: ["libatomic1", "libstdc++6"],
    },
    definitionDirectory,
    root,
    logFile: join(directory, "build.log"),
    isolated: true,
    onLine: () => undefined,
  });
  assert.equal(readFileSync(join(root, "machine"), "utf8"), `${names.machine}\n`);
  assert.equal(existsSync(join(root, `usr/bin/qemu-${names.machine}-static`)), false);

  copyFileSync(options.nodeBinary, join(root, "node"));
  const command = ["/node", "-p", "process.version + process.arch"];
  const run = {
    root,
    shared: definitionDirectory,
    command,
    network: false,
    terminal: false,
    environment: {},
  };
  const { all } = await runInside({ ...run, path: process.env["PATH"] }, { all: true });
  assert.equal(all, process.version + names.node);
});
