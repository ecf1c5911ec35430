import assert from "node:assert/strict";
import { getPriority } from "node:os";
import { describe, it } from "node:test";
import { execa } from "execa";
import { readClusterAside } from "../../../../../server/state/inventory/file/read-aside.ts";
import { throwIfInvalid, readCluster } from "../../../../../server/state/inventory/file/read-cluster.ts";
import { AppError, type ValidationError } from "../../../../../server/base/lib/errors.ts";

const sound = `version: 1
groups:
  compute: {kernelArguments: [quiet]}
nodes:
  n[1-3]: {macs: [52:54:00:00:01:01+], ip: 10.0.1.1+, groups: [compute]}
  login: {macs: [52:54:00:00:02:01], ip: 10.0.1.99, clientIds: ["01:52:54:00:00:02:01"], uuid: 4c4c4544-0042-3110-8050-b4c04f4a4d32, relayPort: sw1/1}
`;
const found: readonly ValidationError[] = [{ path: ["node", "n2", "ip"], message: "is taken" }];

async function errorsOf(check: () => unknown): Promise<readonly ValidationError[]> {
  try {
    await check();
  } catch (error) {
    assert.ok(error instanceof AppError, String(error));
    return error.errors;
  }
  return [];
}

describe("cluster file that is read in a thread of its own", () => {
  it("is what it is when it is read at once, values that are no JSON among them", async () => {
    const { description, check } = await readClusterAside(sound, "c.yaml");
    assert.deepEqual(description, readCluster(sound, "c.yaml").description);
    await check([]);
  });

  it("has its errors at the same places, those that are found later, too", async () => {
    for (const text of [sound, sound.replace("10.0.1.99", "10.0.1"), "version: 2\nnodes: [1]\n", "{", ""]) {
      const { check } = await readClusterAside(text, "c.yaml");
      const { errors, placed } = readCluster(text, "c.yaml");
      for (const more of [[], found]) {
        const here = await errorsOf(() => throwIfInvalid("c.yaml", [...errors, ...more.map(placed)]));
        assert.deepEqual(await errorsOf(() => check(more)), here);
      }
    }
    const { check } = await readClusterAside(sound, "c.yaml");
    assert.deepEqual(await errorsOf(() => check(found)), [
      { source: "c.yaml:5:40", path: ["nodes", "n[1-3]", "ip"], message: "n2: is taken" },
    ]);
  });

  it("is read by a process that may not raise its priority to that of the thread", async () => {
    const module = import.meta.resolve("../../../../../server/state/inventory/file/read-aside.ts");
    const script = `import("${module}")
      .then(({ readClusterAside }) => readClusterAside(process.argv[1], "c.yaml"))
      .then(({ description }) => process.stdout.write(String(description.nodes.length)))`;
    const unprivileged = process.getuid?.() === 0 ? ["setpriv", "--bounding-set=-sys_nice", "--"] : [];
    // The thread asks for a nice value of 10. A value far above that would starve the test on a busy machine.
    const increment = String(Math.max(0, 11 - getPriority()));
    const { stdout } = await execa("nice", [
      "-n",
      increment,
      ...unprivileged,
      process.execPath,
      "-e",
      script,
      sound,
    ]);
    assert.equal(stdout, "4");
  });

  it("holds nobody up meanwhile", async () => {
    let turns = 0;
    const timer = setInterval(() => (turns += 1), 1);
    const entry = (at: number): string =>
      `  m${at}: {macs: ["02:00:00:00:${(at >> 8).toString(16).padStart(2, "0")}:${(at & 255).toString(16).padStart(2, "0")}"]}`;
    const many = Array.from({ length: 2000 }, (_, at) => entry(at)).join("\n");
    const { description } = await readClusterAside(`version: 1\nnodes:\n${many}\n`, "c.yaml");
    clearInterval(timer);
    assert.equal(description.nodes.length, 2000);
    assert.ok(turns > 5, `${turns} turns`);
  });
});
