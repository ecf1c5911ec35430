import assert from "node:assert/strict";
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { execa } from "execa";
import { endProcesses, identify, run } from "../../../server/base/os/processes.ts";
import type { SupervisorStatus } from "../../../server/base/os/supervisor.ts";
import { processesIn, removeNamespace } from "../../../server/state/host/namespace.ts";
import { temporaryDirectory } from "../general/temporary.ts";
import { until } from "../general/until.ts";

type Expectations = {
  port: number;
  /** True if the health check tests the process that the supervisor starts. That of a sandbox only waits. */
  hasHealthCheck: boolean;
  /** The processes in the program's sandbox whose failure the health check must notice. `listener` is the one that has the port. */
  checked?: readonly ("munged" | "listener")[];
  /** The status message for the driver's broken configuration. */
  failure: RegExp;
  outlivesHead?: true;
};

const programs = {
  nfs: {
    port: 2049,
    hasHealthCheck: true,
    failure: /192\.0\.2\.1 is not an address of this machine/,
    outlivesHead: true,
  },
  haproxy: {
    port: 80,
    hasHealthCheck: true,
    failure: /HAProxy died .*cannot bind socket/,
    outlivesHead: true,
  },
  chronyd: { port: 123, hasHealthCheck: true, failure: /chronyd died \(exit status 1: .*allow directive/ },
  slurm: {
    port: 6817,
    hasHealthCheck: false,
    checked: ["munged"],
    failure: /slurmctld died .*Unable to process configuration file/,
  },
  slurmdbd: {
    port: 6819,
    hasHealthCheck: false,
    checked: ["munged", "listener"],
    failure: /slurmdbd died .*Unable to process configuration file/,
  },
  agent: { port: 7946, hasHealthCheck: false, failure: /agent died \(exit status 1: SyntaxError/ },
} satisfies Record<string, Expectations>;

export type ProgramName = keyof typeof programs;

export const programNames = Object.keys(programs) as ProgramName[];

export type DriverSettings = {
  name: ProgramName;
  address: string;
  directory: string;
  isBroken: boolean;
  /** A tree with the real Slurm. Without it, a stand-in runs in the controller's sandbox. */
  slurmRoot?: string | undefined;
};

function startHead(namespace: string, settings: DriverSettings) {
  const driver = join(import.meta.dirname, "supervised-driver.ts");
  const argv = ["netns", "exec", namespace, process.execPath, driver, JSON.stringify(settings)];
  const child = execa("ip", argv, { reject: false, buffer: false, stderr: "inherit" });
  let status: SupervisorStatus = { state: "stopped", restarts: 0 };
  createInterface({ input: child.stdout }).on("line", (line) => (status = JSON.parse(line)));
  return {
    async waitFor(what: string, holds: (status: SupervisorStatus) => boolean): Promise<SupervisorStatus> {
      await until(what, () => holds(status)).catch((cause: unknown) => {
        throw new Error(`${what}: the status is ${JSON.stringify(status)}`, { cause });
      });
      return status;
    },
    async stop(): Promise<void> {
      child.stdin.end();
      assert.equal((await child).exitCode, 0);
    },
    async kill(): Promise<void> {
      child.kill("SIGKILL");
      await child;
    },
  };
}

/** Runs the tests that every supervised program must pass, with its real declaration in a new network namespace. */
export async function testSupervision(t: TestContext, name: ProgramName, slurmRoot?: string): Promise<void> {
  const { port, hasHealthCheck, checked = [], failure, outlivesHead }: Expectations = programs[name];
  const namespace = `provision-supervised-${name}-${process.pid}`;
  await run(["ip", "netns", "add", namespace]);
  t.after(async () => {
    await endProcesses(await processesIn(namespace), 0);
    await removeNamespace(namespace);
  });
  const settings = {
    name,
    address: "10.77.9.1",
    directory: temporaryDirectory(t),
    isBroken: false,
    slurmRoot,
  };
  chmodSync(settings.directory, 0o755);
  await run(["ip", "-n", namespace, "link", "set", "lo", "up"]);
  await run(["ip", "-n", namespace, "address", "add", `${settings.address}/24`, "dev", "lo"]);

  let head = startHead(namespace, settings);
  let pid = 0;
  const listens = async (): Promise<boolean> =>
    (await run(["ss", "-N", namespace, "-Hlntu", `sport = :${port}`])) !== "";
  const isEmpty = async (): Promise<boolean> => (await processesIn(namespace)).length === 0;
  const newProcessRuns = async (): Promise<SupervisorStatus> => {
    const status = await head.waitFor(
      "a new process runs",
      (each) => each.state === "running" && each.pid !== pid,
    );
    assert.equal(identify(pid), undefined);
    pid = status.pid ?? assert.fail("no PID");
    await until("its port is open", listens);
    return status;
  };
  const signal = (which: NodeJS.Signals): void => {
    assert.ok(pid > 0, "the program has never run");
    process.kill(pid, which);
  };
  const adopts = async (): Promise<void> => {
    assert.ok(await listens());
    head = startHead(namespace, settings);
    const status = await head.waitFor("it runs", ({ state }) => state === "running");
    assert.deepEqual(status, { state: "running", pid, restarts: 0 });
  };

  await t.test("starts and becomes healthy", async () => {
    assert.deepEqual(await newProcessRuns(), { state: "running", pid, restarts: 0 });
  });

  await t.test("is restarted after SIGKILL", async () => {
    signal("SIGKILL");
    const { restarts, lastExit } = await newProcessRuns();
    assert.deepEqual([restarts, lastExit?.description], [1, "killed by SIGKILL"]);
  });

  if (hasHealthCheck) {
    await t.test("is replaced when it hangs", async () => {
      signal("SIGSTOP");
      assert.match((await newProcessRuns()).lastExit?.description ?? "", /^stopped responding/);
    });
  }

  for (const which of checked) {
    for (const mishap of which === "munged" ? ["SIGKILL", "SIGSTOP"] : ["SIGSTOP"]) {
      await t.test(`is replaced when its ${which} gets ${mishap}`, async () => {
        const filter = which === "munged" ? ["-x", "src", "*munge.socket.2"] : ["-t", `sport = :${port}`];
        const listeners = await run(["ss", "-N", namespace, "-Hlnp", ...filter]);
        process.kill(Number(/pid=(\d+)/.exec(listeners)?.[1] ?? assert.fail(listeners)), mishap);
        const { lastExit } = await newProcessRuns();
        const daemon = which === "munged" ? which : name;
        assert.match(lastExit?.description ?? "", new RegExp(`^stopped responding: ${daemon}: `));
      });
    }
  }

  if (outlivesHead === undefined) {
    await t.test("ends with a head that is killed", async () => {
      await head.kill();
      await until("no process is left", isEmpty);
      head = startHead(namespace, settings);
      await newProcessRuns();
    });
  } else {
    await t.test(
      "outlives a head that is killed, is adopted by the next, and is restarted when it then exits",
      async () => {
        await head.kill();
        await adopts();
        signal("SIGKILL");
        assert.match(
          (await newProcessRuns()).lastExit?.description ?? "",
          /a previous head process started it/,
        );
      },
    );
  }

  await t.test("leaves no process when it is stopped", async () => {
    await head.stop();
    assert.equal(identify(pid), undefined);
    await until("no process is left", isEmpty);
  });

  await t.test("shows why it cannot start", async () => {
    head = startHead(namespace, { ...settings, isBroken: true });
    const { message = "" } = await head.waitFor("it fails", (status) => status.message !== undefined);
    assert.match(message, failure);
    await head.stop();
  });
}
