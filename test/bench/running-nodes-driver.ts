// Usage: running-nodes-driver.ts HEAD-URL FIRST COUNT IMAGE DIRECTORY
//
// Boots COUNT nodes, from the index FIRST, and keeps their agents running (running-node.ts). Prints `ready`. Then, for each line of JSON
// (`Expectation`) on standard input, prints the time in milliseconds since 1970 at which the last of its nodes met it.
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import pLimit from "p-limit";
import { privateOverlay } from "../support/netboot/node-requests.ts";
import { firstNodeMac } from "./head.ts";
import { type Expectation, type RunningNode, startInstallingNode, startSharingNode } from "./running-node.ts";

const [base = "", firstText = "", countText = "", image = "", directory = ""] = process.argv.slice(2);
const first = Number(firstText);
const booting = pLimit(2);

async function download(index: number): Promise<Uint8Array> {
  const mac = (firstNodeMac + index).toString(16).match(/../g)?.join("-");
  const script = await (await fetch(`${base}/boot/${mac}/script.ipxe`)).text();
  const url = /http\S+\/overlay/.exec(script)?.[0];
  if (url === undefined) throw new Error(`the boot script of ${mac} has no overlay: ${script}`);
  return await privateOverlay(await (await fetch(url)).bytes());
}

async function boot(index: number): Promise<RunningNode> {
  const root = join(directory, String(index));
  const node = await booting(async () =>
    index === first
      ? startInstallingNode(root, image, await download(index))
      : startSharingNode(root, await download(index)),
  );
  while (node.members() === undefined) await sleep(500);
  return node;
}

const nodes = await Promise.all(Array.from({ length: Number(countText) }, (_each, at) => boot(first + at)));
console.log("ready");
for await (const line of createInterface({ input: process.stdin })) {
  const { member, file, only } = JSON.parse(line) as Expectation;
  // The nodes share their lists and contents, so each of those is searched once.
  const verdicts = new WeakMap<object, boolean>();
  const passes = <T extends object>(value: T | undefined, test: (value: T) => boolean): boolean =>
    value !== undefined && verdicts.getOrInsertComputed(value, () => test(value));
  const hasMember = (node: RunningNode): boolean =>
    member === undefined ||
    passes(node.members(), ({ members }) =>
      members.some(({ name, drained }) => name === member.name && drained === member.drained),
    );
  const hasFile = (node: RunningNode): boolean =>
    file === undefined || passes(node.read(file.path), (content) => content.includes(file.text));
  for (const node of nodes.filter((_each, at) => only === undefined || only === first + at))
    while (!hasMember(node) || !hasFile(node)) await sleep(50);
  console.log(Date.now());
}
process.exit(0);
