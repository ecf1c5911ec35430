import { generateKeyPairSync } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { loadConfig } from "../../agent/config.ts";
import { credentialRequest } from "../../agent/session/credential.ts";
import { connectHead } from "../../agent/session/head-client.ts";
import { runProgram } from "../../agent/storage/command.ts";
import { Updater } from "../../agent/updates/updater.ts";
import { reportIntervalMs } from "../../common/contract.ts";
import type { CertificateResponse } from "../../common/membership.ts";
import { layRoot } from "../support/node-root.ts";
import { firstNodeMac } from "./head.ts";

/**
 * update-agents-driver.ts HEAD-URL COUNT IMAGE DIRECTORY
 *
 * Boots COUNT nodes into directories, and runs the agent's reports and its real updater for each; they do not gossip. One more node
 * is booted completely, into DIRECTORY/real, for a real agent. Prints `ready`. Then, for each line `PATH TEXT` on standard input, prints
 * the time in milliseconds since 1970 at which the last node had that text in that file.
 */
const [base = "", count = "", image = "", directory = ""] = process.argv.slice(2);
const load = { average: [0, 0, 0], runnable: 0, memoryAvailableBytes: 1, cpuBusy: 0 };
const roots = Array.from({ length: Number(count) }, (_each, index) => join(directory, String(index)));

async function boot(index: number, root: string, files?: RegExp): Promise<void> {
  const mac = (firstNodeMac + index).toString(16).match(/../g)?.join("-");
  const script = await (await fetch(`${base}/boot/${mac}/script.ipxe`)).text();
  const overlay = await fetch(/http\S+\/overlay/.exec(script)?.[0] ?? "");
  layRoot(root, image, new Uint8Array(await overlay.arrayBuffer()), files);
}

async function startAgent(root: string): Promise<void> {
  const { url, token } = loadConfig(join(root, "etc/provision/agent.json"));
  const head = connectHead(url);
  const secret = `secret-${token.slice(-32)}`;
  const patient = { limitMs: 60_000 };
  await head.post("/credential", token, credentialRequest({ secret, stage: "made" }), patient);
  const { publicKey, privateKey: key } = generateKeyPairSync("ec", {
    namedCurve: "prime256v1",
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
  const { body } = await head.post("/certificate", secret, { publicKey }, patient);
  const { certificate } = JSON.parse(body) as CertificateResponse;
  const updater = new Updater({
    url,
    root,
    initrdProblems: join(root, "problems"),
    identity: () => ({ certificate, key }),
    run: runProgram,
    nowMs: () => performance.now(),
    say: () => undefined,
  });
  const report = async (): Promise<void> => {
    const response = await head.post("/report", secret, {
      uptimeSeconds: 1,
      load,
      updates: updater.report(),
    });
    await updater.announced(secret, response.updates);
  };
  // Like a real agent, it tries again after a timeout.
  setTimeout(
    () => setInterval(() => void report().catch(() => undefined), reportIntervalMs),
    Math.random() * reportIntervalMs,
  );
}

await boot(roots.length, join(directory, "real"));
for (const [index, root] of roots.entries()) {
  await boot(index, root, /^\/etc(?:\/provision|$)/);
  await startAgent(root);
}
console.log("ready");
for await (const line of createInterface({ input: process.stdin })) {
  const [path = "", text = ""] = line.split(" ");
  for (const file of roots.map((root) => join(root, path)))
    while (!existsSync(file) || !readFileSync(file, "utf8").includes(text)) await sleep(20);
  console.log(Date.now());
}
process.exit(0);
