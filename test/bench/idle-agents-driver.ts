import { join } from "node:path";
import { createInterface } from "node:readline";
import { saveCredential } from "../../agent/session/credential.ts";
import { connectHead, type HeadClient } from "../../agent/session/head-client.ts";
import { runSimulatedAgent } from "../support/simulated-agent.ts";

/**
 * idle-agents-driver.ts HEAD-URL COUNT AUTHORITY DIRECTORY
 *
 * Runs the agent's session for the nodes 1 to COUNT, whose credentials the head already knows as `secret-ID`. The agents do not gossip,
 * and they take over each version of the files without a download. Prints `ready` when the head has announced a version to all of them.
 * Then, for each line on standard input, prints how many reports and heartbeats the head has answered. AUTHORITY is the certificate for
 * TLS, or empty for a head without it.
 */
const [base = "", count = "", authority = "", directory = ""] = process.argv.slice(2);
const subjects = ["name", "network", "mounts", "agent", "services", "image", "root", "address", "disks"];
const boot = Object.fromEntries(subjects.map((subject) => [subject, "0".repeat(22)]));

/** The next agents start when these have their first response, so that the head sets the pace. */
const startingAtOnce = 16;

let answered = 0;

/** The last refused connection of any agent. */
let refusal = { error: new Error("none"), atMs: -Infinity };

/** While the head is away, one process cannot try to connect for all agents and keep their pace. So a refusal stands for all, for 50 ms. */
function sharingRefusals(head: HeadClient): HeadClient {
  const post: HeadClient["post"] = async (...request) => {
    if (performance.now() - refusal.atMs < 50) throw refusal.error;
    return await head.post(...request).catch((error: NodeJS.ErrnoException) => {
      if (error.code === "ECONNREFUSED") refusal = { error, atMs: performance.now() };
      throw error;
    });
  };
  return { ...head, post };
}

function startAgent(id: number): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const config = { url: `${base}/node/${id}`, node: String(id), token: "used" };
  const credentialFile = join(directory, String(id));
  saveCredential(credentialFile, config.token, { secret: `secret-${id}`, stage: "announced" });
  let version = "none";
  void runSimulatedAgent({
    config,
    credentialFile,
    head: sharingRefusals(connectHead(config.url, authority === "" ? undefined : () => authority)),
    updates: () => ({ version, boot }),
    reported: (_secret, { updates }) => {
      answered += 1;
      if (updates === undefined) return;
      version = updates;
      resolve();
    },
  });
  return promise;
}

let nextId = 1;
const startSome = async (): Promise<void> => {
  while (nextId <= Number(count)) await startAgent(nextId++);
};
await Promise.all(Array.from({ length: startingAtOnce }, startSome));
console.log("ready");
for await (const _line of createInterface({ input: process.stdin })) console.log(answered);
