import { AppError, limitErrors, type ValidationError } from "../../base/lib/errors.ts";
import { pacer } from "../../base/lib/slices.ts";
import type { DescribedNode, Description } from "../model/description.ts";
import type { Directory } from "../model/directory.ts";
import type { LearnedMachine } from "../model/learned-machine.ts";
import type { Serial } from "../model/serial-number.ts";
import type { HistoryStore } from "../store/history-store.ts";
import type { FormerNode } from "../store/history-text.ts";
import { describeNode } from "./merge.ts";
import type { WantedFiles } from "../site-files/proposal.ts";

/** A source of desired state: a cluster file or an earlier state from the history. */
export type Described = {
  /** What a plan is of: another text makes another plan. */
  text: string;
  siteFiles?: WantedFiles | undefined;
  /** `check` rejects with AppError("invalid") and every error at its place, when there are any, of the text or of those found. */
  read: () => Promise<ReadDescription>;
};

export type ReadDescription = {
  description: Description;
  warnings?: readonly string[];
  check: (errors: readonly ValidationError[]) => Promise<void>;
};

/** Returns the inventory as it was after change `to`. @throws AppError("not-found") if the history does not cover it */
export async function describeFormer(
  to: number,
  newest: number,
  { directory, history }: { directory: Directory; history: HistoryStore },
): Promise<Described> {
  const oldest = await history.oldestState();
  if (to > newest || to < oldest) {
    const message =
      newest === 0
        ? "the history is empty: the inventory has not been changed yet"
        : `cannot roll back to change ${to}: the history covers ${oldest} to ${newest}`;
    throw new AppError("not-found", message, { hint: "provision history" });
  }
  const former = await history.before(to);
  const description: Description = {
    groups: restored(directory.groups(), former.groups),
    services: restored(directory.services(), former.services),
    nodes: withLearnedMacs(await nodesOf(directory, former.nodes, history), former.learned),
    hasSecrets: true,
    isFormer: true,
  };
  return {
    text: `rollback ${to}`,
    siteFiles: { former: former.siteFiles },
    read: async () => ({ description, check: async (errors) => checkFormer(to, errors) }),
  };
}

function restored<T extends { name: string }>(
  now: readonly T[],
  former: ReadonlyMap<string, T | undefined>,
): T[] {
  const kept = now.filter(({ name }) => !former.has(name));
  return [...kept, ...[...former.values()].filter((each) => each !== undefined)];
}

async function nodesOf(
  directory: Directory,
  former: ReadonlyMap<string, FormerNode | undefined>,
  history: HistoryStore,
): Promise<DescribedNode[]> {
  const here = new Set(directory.nodes().map((node) => node.machineId));
  const unchanged = directory.nodes().filter(({ machineId }) => !former.has(machineId));
  const kept = unchanged.map(describeNode);
  const back: DescribedNode[] = [];
  const pause = pacer();
  for (const node of former.values()) {
    await pause();
    if (node === undefined) continue;
    const { addedAtMs: _added, ...values } = node;
    const sshHostKey = here.has(node.machineId) ? undefined : await history.removedKey(node.machineId);
    back.push(sshHostKey === undefined ? values : { ...values, sshHostKey });
  }
  return [...kept, ...back];
}

/** Keeps the MAC addresses that the head has learned by serial number. They are facts about the machines, not changes by an administrator. */
function withLearnedMacs(
  nodes: readonly DescribedNode[],
  learned: ReadonlyMap<Serial | undefined, LearnedMachine>,
): readonly DescribedNode[] {
  if (learned.size === 0) return nodes;
  const used = new Set(nodes.flatMap(({ serial, macs }) => (learned.has(serial) ? [] : macs)));
  // A NIC that has moved belongs to the machine in which it was seen last, which comes first in `learned`.
  const owners = new Map(
    [...learned].toReversed().flatMap(([serial, { macs }]) => macs.map((mac) => [mac, serial] as const)),
  );
  return nodes.map((node) => {
    const machine = learned.get(node.serial);
    if (machine === undefined) return node;
    const macs = machine.macs.filter((mac) => !used.has(mac) && owners.get(mac) === node.serial);
    const { uuid: _uuid, clientIds: _ids, ...rest } = node;
    // Any identifier of the former machine would let it boot as the node again.
    return { ...(machine.isNew ? rest : node), macs };
  });
}

function checkFormer(to: number, errors: readonly ValidationError[]): void {
  if (errors.length === 0) return;
  throw new AppError(
    "conflict",
    `cannot roll back to change ${to}: that inventory is not valid with the current configuration and images`,
    {
      errors: limitErrors(errors),
      hint: "run provision export, edit the file, then run provision apply",
    },
  );
}
