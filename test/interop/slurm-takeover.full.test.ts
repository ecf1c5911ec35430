/** Two real heads with the real slurmctld, whose queue is on NFS-Ganesha, and a node with the real slurmd. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import type { HeadsResponse } from "../../server/state/model/responses/heads.ts";
import { readOrEmpty } from "../../server/base/os/files.ts";
import { startFileServer } from "../support/nfs/file-server.ts";
import {
  clientAddress,
  createHeadPair,
  lastLogLines,
  type PairMachine,
} from "../support/standby/head-pair.ts";
import { copyStoreToHeads } from "../support/standby/pair-stores.ts";
import { startReportingNodes } from "../support/netboot/reporting-nodes.ts";
import { inTree, slurmStore, withoutCgroups } from "../support/slurm/slurm-rack.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

test(
  "Slurm's jobs continue through a crash of the active head and a handover back",
  timeLimit(1800),
  async (t) => {
    const images = await slurmStore();
    const slurmDirectory = temporaryDirectory(t);
    const { rack, heads, ready } = await createHeadPair(t, { nfsBackend: "none", slurmDirectory });
    t.after(images.remove);
    const [first, second] = heads;
    const { directory } = first.member;
    const server = await startFileServer(t, rack);
    await copyStoreToHeads(images, heads);
    for (const head of heads) head.prefix = server.mounting(slurmDirectory);
    for (const [name, text] of Object.entries(withoutCgroups)) writeFileSync(join(directory, name), text);
    await ready();

    const wait = (
      what: string,
      holds: () => boolean | Promise<boolean>,
      seen = (): string => "",
    ): Promise<void> =>
      until(what, holds).catch((error: unknown) =>
        assert.fail(`${String(error)}\n${seen()}\n${lastLogLines(heads)}`),
      );
    const provision = async (head: PairMachine, ...words: string[]): Promise<void> => {
      const { exitCode, stdout, stderr } = await head.provision(...words);
      assert.equal(exitCode, 0, stdout + stderr);
    };
    const slurm = async ({ member }: PairMachine, ...words: string[]): Promise<string> =>
      (await rack.exec(member.host, ["sh", join(member.directory, "slurm/client"), ...words], { cwd: "/" }))
        .stdout;
    const shows = async (head: PairMachine, expected: string, ...words: string[]): Promise<void> => {
      let output = "";
      const matches = async (): Promise<boolean> => {
        await sleep(400);
        return (output = await slurm(head, ...words).catch(String)) === expected;
      };
      await wait(`${words[0]} to print ${expected}`, matches, () => output);
    };
    const jobsAre = (head: PairMachine, ...jobs: string[]): Promise<void> =>
      shows(head, jobs.join("\n"), "squeue", "-h", "--states=all", "--sort=i", "-o", "%i %j %T");
    // The witness of this pair runs only etcd, so the heads report it as unreachable.
    const standbyIsReady = (active: PairMachine): Promise<void> =>
      wait("the standby", async () => {
        const { problems } = await active.call<HeadsResponse>("GET", "/api/v1/heads");
        return problems.every(({ blocks, message }) => !blocks || message.startsWith("witness"));
      });

    const host = rack.client("client");
    await provision(first, "add-node", "n1", "--mac", host.mac, "--ip", clientAddress);
    const cpu = { model: "", sockets: 1, cores: 1, threads: 1, mhz: 3000 };
    const hardware = {
      cpu,
      memoryBytes: 2 ** 30,
      nics: [],
      disks: [],
      kernel: "6.12",
      firmware: "uefi" as const,
    };
    await startReportingNodes(rack, host, {
      base: "http://10.77.0.1:8080",
      directory,
      nodes: [{ mac: host.mac, busy: 0, report: { hardware } }],
    });
    await provision(first, "slurm", "enable", "all", "--root", mkdtempSync(join(images.files, "root-")));

    // The node has its own munged, because the head's ends with the head.
    const node = join(images.files, "node");
    mkdirSync(join(node, "layer"), { recursive: true });
    mkdirSync(join(node, "slurm/munge"), { recursive: true });
    mkdirSync(join(node, "state/slurm"), { recursive: true });
    await jobsAre(first);
    await execa("cp", ["-a", join(directory, "state/slurm/etc"), join(node, "state/slurm")]);
    const script = `munged --force --key-file=${node}/state/slurm/etc/munge/munge.key; slurmd -D -N n1; exit`;
    const root = realpathSync(join(images.store, "debian-13/current/rootfs"));
    rack.spawn(host, inTree("n1", { root, directory: node }, script), { stdio: "ignore" });
    await shows(first, "idle", "sinfo", "-hN", "-o", "%T");

    /** A job records each of its starts, and runs until it is released. */
    const submit = (head: PairMachine, name: string): Promise<string> => {
      const wrap = `echo ${name} >>${node}/starts; until [ -e ${node}/${name} ]; do sleep 0.2; done`;
      return slurm(
        head,
        "sbatch",
        "--parsable",
        "--exclusive",
        `--job-name=${name}`,
        "--output=/dev/null",
        `--wrap=${wrap}`,
      );
    };
    const release = (name: string): void => writeFileSync(join(node, name), "");
    assert.deepEqual([await submit(first, "running"), await submit(first, "queued")], ["1", "2"]);
    await jobsAre(first, "1 running RUNNING", "2 queued PENDING");
    await wait("the job's start", () => existsSync(join(node, "starts")));
    // slurmctld saves its state some seconds after a change.
    const state = join(server.exported, "provision-queue/job_state");
    await wait("the saved queue", () =>
      ["queued", "n1\0"].every((text) => readOrEmpty(state).includes(text)),
    );
    await standbyIsReady(first);

    await first.crash();
    await wait("the takeover", () => second.state === "active");
    await jobsAre(second, "1 running RUNNING", "2 queued PENDING");
    release("running");
    await jobsAre(second, "1 running COMPLETED", "2 queued RUNNING");
    assert.equal(await submit(second, "later"), "3");

    // The first head returns with its old files, and must continue from the queue that the second has written.
    await first.member.setLink("up");
    await first.start();
    await standbyIsReady(second);
    await provision(second, "head", "handover");
    await jobsAre(first, "1 running COMPLETED", "2 queued RUNNING", "3 later PENDING");
    for (const name of ["queued", "later"]) release(name);
    await jobsAre(first, "1 running COMPLETED", "2 queued COMPLETED", "3 later COMPLETED");
    assert.equal(readFileSync(join(node, "starts"), "utf8"), "running\nqueued\nlater\n");
    for (const { member } of heads) assert.ok(!existsSync(join(member.stateDirectory, "slurm/queue")));
  },
);
