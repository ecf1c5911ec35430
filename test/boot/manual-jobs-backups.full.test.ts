import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { timeLimit } from "../support/general/time-limit.ts";
import { eventually, expectSuccess } from "../support/lab/boot-lab.ts";
import { stopHead } from "../support/lab/lab-root.ts";
import { type ManualLab, manualLab } from "../support/manual/manual-lab.ts";
import type { Command, Result } from "../support/manual/transcript.ts";

test("the commands in jobs.md and backups.md print what the pages show", timeLimit(2400), async (t) => {
  const manual = await manualLab(t, ["--firmware", "bios", "--memory", "768"]);
  expectSuccess(await manual.rack.lab("add-user", "ada"), ["lab add-user"]);
  await t.test("jobs.md", () => checkJobs(manual));
  await t.test("backups.md", () => checkBackups(manual));
});

async function checkJobs({ rack, check }: ManualLab): Promise<void> {
  // The user works on a node, because the lab's head does not export /home under that path.
  const onNode = async ({ text }: Pick<Command, "text">): Promise<Result> => {
    const { stdout, exitCode } = await rack.lab("ssh", "n001", "--user", "ada", "--", `exec 2>&1; ${text}`);
    return { output: stdout, exitCode };
  };
  const waitFor = (text: string): Promise<true> =>
    eventually(text, 180, async () => (await onNode({ text })).exitCode === 0 || undefined);
  let job = "";

  await waitFor("mexec --all hostname | grep -q n002");
  await check("jobs.md", {
    before: { "provision list-nodes": () => waitForNodes(rack) },
    instead: {
      "mexec --detach": async (command) => {
        const result = await onNode(command);
        job = result.output.trim();
        return result;
      },
      mkill: async () => {
        const result = await onNode({ text: `mkill ${job}` });
        await waitFor(`! mps | grep -q ${job}`);
        return result;
      },
      mexec: onNode,
      mps: onNode,
      mon: onNode,
      seq: onNode,
    },
    varying: [
      // The load decides where a job runs, and what `--why` and `mon` show.
      /(?<=^mexec: running )(?!locally: \/tmp).*/gm,
      /^[* ] +n00\d.*|^selected .*/gm,
      /(?<=^load )[^]*/gm,
      // These are the head's name, a job's ID and its memory.
      /(?<=^excluded )\S+(?=:)|\bn001:\w+-\d+|\b\d+[KM]\b/gm,
    ],
  });
}

async function checkBackups({ rack, run, check }: ManualLab): Promise<void> {
  const { paths } = rack;
  const mounted = join(paths.exported, "mounted");
  /** Leaves out the lines about the lab's own files, which a backup includes because they lie beside the configuration. */
  const asInstalled = async ({ text, user }: Command): Promise<Result> => {
    const { output, exitCode } = await run({ text: text.replace("/mnt/backups", mounted), user });
    const lines = output
      .replaceAll(mounted, "/mnt/backups")
      .replaceAll(paths.shared, "/srv/provision/shared")
      .replaceAll(paths.home, "/home")
      .split("\n")
      .filter((line) => !line.includes(paths.directory) && !line.startsWith("saved the backup's versions"));
    return { output: lines.join("\n"), exitCode };
  };

  await eventually("the head has written its first backup", 180, async () => {
    return (await rack.json<{ backups: unknown[] }>("list-backups")).backups[0];
  });
  await check("backups.md", {
    before: { "provision list-nodes": () => waitForNodes(rack) },
    instead: {
      provision: asInstalled,
      "systemctl stop": async () => {
        await stopHead(rack);
        writeFileSync(join(paths.headState, "provision.db"), "damaged", { flag: "r+" });
        return undefined;
      },
      "systemctl start": async () => {
        expectSuccess(await rack.lab("head", "start"), ["lab head start"]);
        return undefined;
      },
    },
    varying: [/(?<=provision-|replaced-)[\dT-]+Z(?:-\w{6})?/g, /[\d.]+ [KM]iB/g],
  });
}

/** Waits for new heartbeats, because a restored head starts with the phases in its backup. */
async function waitForNodes({ nodeOf }: ManualLab["rack"]): Promise<void> {
  const sinceMs = Date.now();
  for (const node of ["n001", "n002"]) {
    await eventually(`${node} reports`, 180, async () => {
      const { phase, lastHeartbeatMs = 0 } = await nodeOf(node);
      return (phase === "up" && lastHeartbeatMs > sinceMs) || undefined;
    });
  }
}
