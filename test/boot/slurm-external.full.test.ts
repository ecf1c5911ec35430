import assert from "node:assert/strict";
import { realpathSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { inNamespace } from "../../server/state/host/namespace.ts";
import { bootLab, eventually, expectSuccess } from "../support/lab/boot-lab.ts";
import { siteController } from "../support/slurm/site-controller.ts";
import { slurmStore } from "../support/slurm/slurm-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";

test(
  "a lab node runs a job of a separate slurmctld, and a reboot waits for it",
  timeLimit(3600),
  async (t) => {
    const { lab, on, provision, paths, waitForPhase } = bootLab(`slurm-site-${process.pid}`);
    const images = await slurmStore();
    const stop = new AbortController();
    t.after(async () => {
      stop.abort();
      await lab("down");
      images.remove();
    });
    const run = async (...words: string[]): Promise<string> =>
      expectSuccess(await provision(...words), words).stdout;
    expectSuccess(await lab("up", "--nodes", "0", "--image-store", images.store), ["lab up"]);
    expectSuccess(await lab("add", "n001", "--firmware", "bios"), ["lab add"]);
    await waitForPhase("n001", 600, "up");

    // The controller shares only the network namespace with the lab's head.
    const address = "10.77.0.1";
    const [ip = ""] = (await on("n001", "hostname -I")).split(" ");
    const root = realpathSync(join(images.store, "debian-13/current/rootfs"));
    const site = siteController({
      root,
      directory: join(images.files, "site"),
      address,
      nodes: { n001: ip },
    });
    const start = (words: readonly string[]) => {
      const [file = "", ...args] = inNamespace(paths.namespace, words);
      return execa(file, args, { reject: false, cancelSignal: stop.signal, killSignal: "SIGKILL" });
    };
    const stateIs = (expected: RegExp): Promise<true> =>
      eventually(
        `the state ${String(expected)}`,
        300,
        async () => expected.test((await start(site.command("sinfo -hN -o %T"))).stdout) || undefined,
      );
    void start(site.daemon);
    await stateIs(/^(?:unknown|idle|down)/);
    await run("slurm", "enable", "all", "--controller", address, "--munge-key", site.keyFile);
    await stateIs(/^idle$/);

    const job = "until [ -e /run/release ]; do sleep 1; done";
    assert.equal((await start(site.command(`sbatch -D / -o /dev/null --wrap '${job}'`))).exitCode, 0);
    await stateIs(/^allocated$/);
    const bootId = (): Promise<string> => on("n001", "cat /proc/sys/kernel/random/boot_id");
    const first = await bootId();
    assert.equal((await provision("reboot", "n001", "--timeout", "20")).exitCode, 1);
    await stateIs(/^draining$/);
    assert.equal(await bootId(), first);
    await on("n001", "touch /run/release");
    await eventually(
      "the job's success",
      60,
      async () =>
        (await start(site.command("squeue -h --states=all -o %T"))).stdout === "COMPLETED" || undefined,
    );
    await eventually(
      "the next boot",
      600,
      async () => (await bootId().catch(() => first)) !== first || undefined,
    );
    await stateIs(/^idle$/);
  },
);
