import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { acceptNodeTls, testAuthority } from "../../../support/netboot/tls-server.ts";

const script = join(import.meta.dirname, "../../../../images/common/dracut/96provision/provision-report.sh");

test("a report sets the machine's clock by the head's where it is far off, and no other", async (t) => {
  const directory = temporaryDirectory(t);
  let date = "";
  const reports: string[] = [];
  const server = http.createServer((request, response) => {
    request.on("data", (chunk: Buffer) => reports.push(`${request.url} ${chunk.toString()}`));
    request.on("end", () => response.writeHead(204, { date }).end());
  });
  acceptNodeTls(server);
  writeFileSync(join(directory, "authority.pem"), testAuthority());
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  writeFileSync(
    join(directory, "boot.env"),
    `PROVISION_URL=http://127.0.0.1:${port}/node/n1\nPROVISION_TOKEN=x\nPROVISION_AUTHORITY=${directory}/authority.pem\n`,
  );
  // This machine's clock stays as it is.
  const set = join(directory, "set");
  const stub = `#!/bin/sh\n[ "$1" = -s ] || PATH=\${PATH#*:} exec date "$@"\necho "$2" >>${set}\n`;
  writeFileSync(join(directory, "date"), stub, { mode: 0o755 });
  const report = async (headMs: number): Promise<void> => {
    date = new Date(headMs).toUTCString();
    const env = { PROVISION: directory, LIB: dirname(script), PATH: `${directory}:${process.env["PATH"]}` };
    await execa("bash", [script, "starting", "network up"], { env, stdio: "ignore" });
  };
  await report(Date.now());
  assert.equal(existsSync(set), false);
  await report(Date.UTC(2040, 0, 1));
  await report(Date.UTC(2001, 0, 1));
  assert.equal(readFileSync(set, "utf8"), "@2208988800\n@978307200\n");
  assert.match(reports[2] ?? "", /^\/node\/n1\/phase \{"phase":"starting","message":"network up",/);
});
