import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { bootLab, eventually, expectSuccess } from "../support/lab/boot-lab.ts";
import { type PrivateStore, storeWithPackages } from "../support/images/private-store.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import {
  takeCompilations,
  toolPackages,
  toolProjects,
  writeToolProject,
} from "../support/jobs/tool-projects.ts";
import { testTaskLists } from "./build-tools/task-lists.ts";

/** A user builds with `mpmake --run` on n001, in a home directory that both nodes mount over NFS. */
const rack = bootLab(`build-tools-${process.pid}`);
const { lab, on, paths } = rack;
let images: PrivateStore | undefined;

before(async () => {
  images = await storeWithPackages(toolPackages);
  const options = ["--nodes", "2", "--memory", "1536", "--image-store", images.store];
  expectSuccess(await lab("up", ...options), ["lab up"]);
  expectSuccess(await lab("add-user", "ada"), ["lab add-user"]);
}, timeLimit(4800));

after(async () => {
  await lab("down");
  images?.remove();
});

/** The load of the boot or of an earlier build could otherwise keep a whole small build at home. */
async function waitForFreeSlots(): Promise<void> {
  await eventually("n002 has free slots", 180, async () => {
    const { members } = JSON.parse(await on("n001", `mon --once --json || echo '{"members":[]}'`)) as {
      members: { name: string; state?: string; freeSlots?: number }[];
    };
    return members.find(
      ({ name, state, freeSlots = 0 }) => name === "n002" && state === "alive" && freeSlots > 0,
    );
  });
}

for (const name of ["cmake", "meson", "cargo"] as const) {
  test(
    `${name} compiles on both nodes, and rebuilds only what an edit affects`,
    timeLimit(3600),
    async () => {
      const project = toolProjects[name];
      const directory = join(paths.home, "ada", name);
      const run = async (script: string): Promise<string> => {
        const words = ["--user", "ada", "--", `cd ${name} && ${script} 2>&1`];
        return expectSuccess(await lab("ssh", "n001", ...words), [script]).stdout;
      };
      const build = async (options = ""): Promise<string> => {
        await waitForFreeSlots();
        return run(`${project.variables} mpmake --summary ${options} --run ${project.build}`);
      };
      writeToolProject(directory, project);
      await execa("chown", ["-R", `--reference=${join(paths.home, "ada")}`, directory]);
      assert.equal(await run("stat -f -c %T ."), "nfs");
      await run(project.configure);

      const log = await build();
      assert.deepEqual(takeCompilations(directory), { sources: project.sources, machines: 2 }, log);
      assert.doesNotMatch(log, /warning|failed on a node|cannot be repeated/);
      assert.equal(await run(project.program), "42");
      await build();
      assert.deepEqual(takeCompilations(directory).sources, []);

      // n002 compiles the edit of n001, although it has cached the old files.
      await run(project.edit);
      const again = await build("--force-remote");
      assert.deepEqual(takeCompilations(directory), { sources: project.affected, machines: 1 }, again);
      assert.doesNotMatch(again, /here: (?!does not start with mpcc|too short)/);
      assert.equal(await run(project.program), "44");
    },
  );
}

testTaskLists(rack, waitForFreeSlots);
