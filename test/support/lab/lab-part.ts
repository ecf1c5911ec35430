import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe } from "node:test";
import { type BootLab, eventually, findingsOf } from "./boot-lab.ts";
import { readFromHead } from "../head/head-socket.ts";

/**
 * The head keeps some incidents among the findings of `why` for hours. `incidents` matches those that a part causes on purpose.
 * They are also accepted in later parts, because the head can learn of an incident after its part has ended.
 */
type PartOptions = { incidents?: RegExp };

/** The system mounts and unmounts below these directories by itself. */
const systemMounts = /^\/(?:dev|proc|run|sys)(?:\/|$)/;

/** An emulated node's answer can take seconds to arrive. */
const clockToleranceSeconds = 5;

/**
 * Returns a function that declares a part of the tests in a shared lab. A part can run alone (`--test-name-pattern`), because each part
 * must leave the lab as it found it. Its files in /shared and /home are removed; any other difference fails the part that caused it.
 */
export function labParts(lab: BootLab, nodes: readonly string[]) {
  const { paths } = lab;
  const files = (): string[] =>
    [paths.shared, paths.home].flatMap((directory) =>
      readdirSync(directory).map((name) => join(directory, name)),
    );

  async function headState() {
    return {
      inventory: (await readFromHead<{ text: string }>(paths.socket, "/api/v1/cluster")).text,
      configuration: readFileSync(paths.config, "utf8"),
      accounts: readFileSync(join(paths.etc, "passwd"), "utf8"),
    };
  }

  async function nodeState(node: string): Promise<string[]> {
    const { phase } = await lab.nodeOf(node);
    if (phase !== "up") return [`${node} is ${phase}`];
    const askedAt = Date.now() / 1000;
    const [time, ...mounts] = (await lab.on(node, "date +%s; cut -d ' ' -f 2 /proc/mounts")).split("\n");
    const offset = Math.max(askedAt - Number(time), Number(time) - Date.now() / 1000);
    return [
      ...(offset > clockToleranceSeconds ? [`${node} has a wrong clock`] : []),
      // The agent mounts an export at the head's path when a job from the head needs it.
      ...mounts
        .filter((target) => !systemMounts.test(target) && !target.startsWith(paths.exported))
        .map((target) => `${node} has the mount ${target}`),
      // The same finding has other ages and counts a moment later.
      ...(await findingsOf(lab, node)).map(
        (text) => `${node}: ${text.replaceAll(/\d+(?: (?:s|min|h)\b)? ?/g, "")}`,
      ),
    ];
  }
  const nodesState = async (): Promise<string[]> => (await Promise.all(nodes.map(nodeState))).flat();
  const expectedIncidents: RegExp[] = [];
  const isExpected = (line: string): boolean => expectedIncidents.some((pattern) => pattern.test(line));

  return (title: string, declare: (lab: BootLab) => void, { incidents }: PartOptions = {}): void =>
    void describe(title, () => {
      let found: { files: string[]; head: unknown; nodes: string[] };
      before(async () => {
        if (incidents !== undefined) expectedIncidents.push(incidents);
        for (const node of nodes) await lab.waitForPhase(node, 480, "up");
        found = { files: files(), head: await headState(), nodes: await nodesState() };
      });
      declare(lab);
      after(async () => {
        for (const path of files().filter((each) => !found.files.includes(each)))
          rmSync(path, { recursive: true });
        let left: string[] = [];
        const isClean = async (): Promise<true | undefined> => {
          const now = await nodesState();
          const gone = found.nodes.filter((line) => line.includes(" has the mount ") && !now.includes(line));
          left = [
            ...now.filter((line) => !found.nodes.includes(line) && !isExpected(line)),
            ...gone.map((line) => line.replace(" has the ", " lacks the ")),
          ];
          return left.length === 0 || undefined;
        };
        await eventually(`"${title}" leaves the nodes as it found them`, 120, isClean, async () =>
          left.join("\n"),
        );
        assert.deepEqual(await headState(), found.head, `"${title}" has left changes on the head`);
      });
    });
}
