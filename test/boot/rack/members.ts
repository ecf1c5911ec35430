import { type BootLab, eventually } from "../../support/lab/boot-lab.ts";

/** Returns a line for root's shell on a node that runs a command as an ordinary user in /shared. */
export const asUserInShared = (words: string): string =>
  `cd /shared && setpriv --reuid 2001 --regid 2001 --clear-groups ${words}`;

/** Waits until a node's agent has this state for the other nodes. */
export function waitForState(
  { on }: BootLab,
  node: string,
  others: readonly string[],
  seconds: number,
  state: string,
): Promise<true> {
  let seen = "";
  return eventually(
    `${node} takes ${others.join(", ")} for ${state}`,
    seconds,
    async () => {
      seen = await on(node, "mon --once --json 2>&1 || true");
      if (!seen.startsWith("{")) return undefined;
      const { members } = JSON.parse(seen) as { members: { name: string; state?: string }[] };
      const inState = new Set(members.filter((each) => each.state === state).map(({ name }) => name));
      return others.every((name) => inState.has(name)) ? true : undefined;
    },
    async () => `${seen}\n${await on(node, "journalctl --no-pager -b -u provision-agent")}`,
  );
}
