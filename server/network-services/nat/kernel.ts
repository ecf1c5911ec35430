import { readdirSync, writeFileSync } from "node:fs";
import { AppError, errnoOf, messageOf } from "../../base/lib/errors.ts";
import { execa } from "../../base/os/execa.ts";
import { readOrEmpty } from "../../base/os/files.ts";
import { blocksByDefault, natTable, parseForwardChains, parseTable, type TableState } from "./ruleset.ts";

// The nftables table and the forwarding settings of this process's network namespace. `nft` is the program's path.

const settingsDirectory = "/proc/sys/net/ipv4/conf";

/** The kernel forwards at any value but 0. This one marks the setting as Provision's, even after a firewall reload has deleted the table. */
const ownForwarding = "112";

async function runNft(nft: string, args: readonly string[], input = ""): Promise<string> {
  const result = await execa(nft, args, { input, reject: false, timeout: 30_000, env: { LC_ALL: "C" } });
  if (!result.failed) return result.stdout;
  const [reason] = (result.stderr || (result.shortMessage ?? "")).split("\n");
  throw new AppError("environment", `nft failed: ${reason}`);
}

/** Returns undefined if the table does not exist. */
export async function readTable(nft: string, table = natTable): Promise<TableState | undefined> {
  try {
    return parseTable(await runNft(nft, ["--json", "list", "table", ...table.split(" ")]));
  } catch (error) {
    if (messageOf(error).includes("No such file or directory")) return undefined;
    throw error;
  }
}

/** Returns the NAT table or, if a firewall reload has deleted it, the forwarding settings that are left of it. */
export async function readNat(nft: string): Promise<TableState | undefined> {
  const table = await readTable(nft);
  if (table !== undefined) return table;
  const enabled = readdirSync(settingsDirectory).filter(
    (name) => readOrEmpty(forwardingFile(name)).trim() === ownForwarding,
  );
  return enabled.length === 0 ? undefined : { device: undefined, enabled, counters: {} };
}

export async function loadRuleset(nft: string, script: string): Promise<void> {
  await runNft(nft, ["--file", "-"], script);
}

/** Returns the firewall chains that drop or reject forwarded packets unless one of their rules accepts them. */
export async function droppingChains(nft: string): Promise<string[]> {
  const found: string[] = [];
  for (const chain of parseForwardChains(await runNft(nft, ["--json", "list", "chains"])))
    if (blocksByDefault(await runNft(nft, ["--json", "list", "chain", ...chain])))
      found.push(chain.join(" "));
  return found;
}

/** Disables forwarding where Provision enabled it, then deletes the table. */
export async function removeNat(nft: string, enabled: readonly string[]): Promise<void> {
  // Another program has since made the machine a router, and relies on every interface.
  if (!isForwarding("all")) for (const name of enabled) setForwarding(name, false);
  await loadRuleset(nft, `add table ${natTable}\ndelete table ${natTable}\n`);
}

function forwardingFile(name: string): string {
  return `${settingsDirectory}/${name}/forwarding`;
}

/** Returns whether packets that arrive on an interface are forwarded. `all` stands for net.ipv4.ip_forward. */
export function isForwarding(name: string): boolean {
  return !["", "0"].includes(readOrEmpty(forwardingFile(name)).trim());
}

/** Ignores an interface that no longer exists. */
export function setForwarding(name: string, isOn: boolean): void {
  try {
    writeFileSync(forwardingFile(name), isOn ? ownForwarding : "0", { flag: "r+" });
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return;
    throw new AppError("environment", `cannot change IP forwarding on ${name}: ${messageOf(error)}`);
  }
}
