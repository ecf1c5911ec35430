import assert from "node:assert/strict";
import { test } from "node:test";
import { agentCpusFile } from "../../../../common/agent-cpus.ts";
import { overlayWithoutPrograms } from "../../../support/nodes/overlay-files.ts";
import { serveHead } from "../../../support/head/served-head.ts";

test("nodes inherit agentCpus at their next boot, and an invalid list is refused", async (t) => {
  const { core, run, refuse } = await serveHead(t);
  await run("add-group", "mpi", "--setting", "agentCpus=0-1,64");
  await run("add-node", "n1");
  await run("add-node", "n2", "--group", "mpi");
  await run("add-node", "n3", "--group", "mpi", "--setting", "agentCpus=0");
  const fileOf = async (name: string): Promise<unknown> => {
    const files = await overlayWithoutPrograms(core, core.directory.byName(name) ?? assert.fail());
    const file = files.find(({ path }) => path === agentCpusFile);
    return file && [Buffer.from(file.content).toString(), file.live];
  };
  assert.deepEqual(
    [await fileOf("n1"), await fileOf("n2"), await fileOf("n3")],
    [undefined, ["0-1,64\n", undefined], ["0\n", undefined]],
  );
  for (const list of ["all", "3-1", "0,", "0 1", "-1", "8192"])
    assert.match(
      await refuse("set-group", "mpi", "--setting", `agentCpus=${list}`),
      /is not a list of CPU numbers/,
    );
});
