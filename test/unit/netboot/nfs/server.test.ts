import assert from "node:assert/strict";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { test } from "node:test";
import type { Ipv4 } from "../../../../server/base/lib/ipv4.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { createNfsServer } from "../../../../server/netboot/nfs/server.ts";
import { FakeNodes } from "../../../support/nfs/nfs-nodes.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

test("a head without an NFS server takes away the exports that its kernel's server left at a power cut, and nobody else's", async (t) => {
  const directory = temporaryDirectory(t);
  const exportsFile = path.join(directory, "provision.exports");
  const stateDirectory = path.join(directory, "state");
  // What is exported now is the administrator's: nothing is asked of the machine's own.
  const asked = path.join(directory, "asked");
  for (const program of ["exportfs", "rpc.nfsd"]) {
    writeFileSync(path.join(directory, program), `#!/bin/sh\necho "$0 $*" >>${asked}\n`, { mode: 0o755 });
  }
  const server = createNfsServer({
    config: {
      address: "10.0.1.1" as Ipv4,
      networks: [{ subnet: { base: "10.0.1.0" as Ipv4, bits: 24 } }],
      imageStore: path.join(directory, "images"),
      sharedDirectory: path.join(directory, "shared"),
      stateDirectory,
      nfs: { backend: "none", clients: "nodes" },
      boot: { natAddresses: [] },
      ports: { dhcp: 67, bootServer: 4011, tftp: 69, http: 8080, nfs: 2049 },
    },
    nodes: new FakeNodes(),
    log: silentLog,
    searchPath: directory,
    exportsFile,
    tuningFile: path.join(directory, "tuning.conf"),
  });
  writeFileSync(exportsFile, "");
  await server.start();
  assert.ok(existsSync(exportsFile), "another head's on this machine, as a simulation is beside one");

  mkdirSync(path.join(stateDirectory, "nfs"), { recursive: true });
  const record = {
    backend: "kernel",
    digest: "",
    command: { file: "rpc.mountd", args: ["-F"] },
    process: { pid: 1, startTicks: -1 },
  };
  writeFileSync(path.join(stateDirectory, "nfs/child.json"), JSON.stringify(record));
  await server.start();
  assert.equal(existsSync(exportsFile), false);

  // A head that has stopped in order leaves a marker instead of the record.
  rmSync(path.join(stateDirectory, "nfs/child.json"));
  const left = [exportsFile, path.join(stateDirectory, "nfs/kernel-exports-were-kept")];
  for (const file of left) writeFileSync(file, "");
  await server.start();
  assert.deepEqual(
    left.filter((file) => existsSync(file)),
    [],
  );
  assert.equal(existsSync(asked), false);
});
