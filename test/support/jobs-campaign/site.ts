import assert from "node:assert/strict";
import { appendFileSync, chmodSync, chownSync, mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { TestContext } from "node:test";
import { execa } from "execa";
import { readRecord } from "../../../server/base/os/child.ts";
import { prepareAccounts, withMount } from "../../../server/features/test-beds/lab/accounts.ts";
import { writeSyntheticImage } from "../../../server/features/test-beds/simulate/synthetic-image.ts";
import { createPrivateCgroup } from "../general/private-cgroup.ts";
import { temporaryDirectory } from "../general/temporary.ts";
import { scaled } from "../general/time-limit.ts";
import { until } from "../general/until.ts";
import { createHeadProcess } from "../head/head-process.ts";
import { createRack } from "../network/netns.ts";
import { Machine } from "./machine.ts";

export type User = { name: string; uid: number; directory: string };

export type Site = Awaited<ReturnType<typeof createSite>>;

export const headName = "head";

const coresOfNodes = { n1: 4, n2: 4, n3: 2 };

/**
 * Starts a real head with its agent, and three nodes. The users' directories are shared.
 * @param firstCommand the `provision` of another release, which the head runs until `upgradeHead`
 */
export async function createSite(t: TestContext, firstCommand?: string) {
  const clients = Object.keys(coresOfNodes).map((name, at) => ({ name, address: `10.77.0.${11 + at}/24` }));
  const rack = await createRack({ clients });
  const cgroup = createPrivateCgroup();
  const machines: Machine[] = [];
  t.after(async () => {
    for (const machine of machines) await machine.remove();
    await cgroup.kill();
    await cgroup.remove();
    await rack.dispose();
  });
  const directory = temporaryDirectory(t);
  chmodSync(directory, 0o755);
  const [shared, images] = ["shared", "images"].map((name) => join(directory, name));
  // The head would back up whatever lies beside its configuration.
  const scratch = temporaryDirectory(t);
  const etc = join(scratch, "etc");
  const createHead = (command?: string) =>
    createHeadProcess(rack, directory, { nfsBackend: "none", headAgent: true, accounts: true }, command);
  let head = createHead(firstCommand);
  writeSyntheticImage(images, "debian-13", 4096);
  const imageEtc = join(images, "debian-13/current/rootfs/etc");
  mkdirSync(imageEtc);
  writeFileSync(join(imageEtc, "passwd"), "root:x:0:0::/root:/bin/sh\n");
  writeFileSync(join(imageEtc, "group"), "root:x:0:\n");
  prepareAccounts({ etc });
  const users = ["ada", "bob", "eve"].map((name, at): User => {
    const user = { name, uid: 50_000 + at, directory: join(shared, name) };
    appendFileSync(join(etc, "passwd"), `${name}:x:${user.uid}:${user.uid}::${user.directory}:/bin/sh\n`);
    appendFileSync(join(etc, "group"), `${name}:x:${user.uid}:\n`);
    mkdirSync(user.directory, { recursive: true });
    chownSync(user.directory, user.uid, user.uid);
    return user;
  });
  for (const [name, cores] of Object.entries(coresOfNodes))
    machines.push(new Machine({ name, cores, rack, shared, directory: join(scratch, name) }));
  const homes = [headName, ...machines.map(({ name }) => name)];

  // The head has its own mount of the cgroup file system.
  const enterCgroup = [...cgroup.enter.slice(0, -1), join("/sys/fs/cgroup", basename(cgroup.path))];
  const setName = ["sh", "-c", `hostname ${headName} && exec "$@"`, "sh"];
  const startHead = () =>
    head.start({ groups: true, prefix: [...enterCgroup, ...setName, ...withMount(etc, "/etc")] });

  /** Runs a user's command on a machine. It never rejects. A limit of 0 is none. */
  function run(home: string, user: User, argv: readonly string[], limitSeconds = 30) {
    const onHead = [...cgroup.enter, "nsenter", `--net=/run/netns/${rack.head.namespace}`];
    const enter = machines.find(({ name }) => name === home)?.enter ?? onHead;
    const variables =
      home === headName
        ? [`PATH=${directory}/state/native/bin:/usr/bin`, `PROVISION_AGENT_SOCKET=${directory}/agent.sock`]
        : ["PATH=/usr/bin"];
    const login = ["setpriv", `--reuid=${user.uid}`, `--regid=${user.uid}`, "--clear-groups", "setsid"];
    const limit =
      limitSeconds > 0 ? ["timeout", "--verbose", "--kill-after=5", `${scaled(limitSeconds)}`] : [];
    const [file, ...args] = [
      ...enter,
      ...login,
      "env",
      "-i",
      "-C",
      user.directory,
      ...variables,
      ...limit,
      ...argv,
    ];
    return execa(file, args, { reject: false, stdin: "ignore" });
  }

  /** Waits until every machine considers every node for its jobs, and reaches it. A real job could have to wait for memory. */
  async function connected(): Promise<void> {
    const questions = machines.map(({ name }) => `mexec --why --nodes ${name} true`);
    const script = `exec 2>&1; ${questions.join(" && ")} && [ -z "$(mps 2>&1 >/dev/null)" ]`;
    for (const home of homes) {
      let output = "";
      await until(`jobs from ${home}`, async () => {
        const { failed, stdout } = await run(home, users[0], ["sh", "-c", script]);
        output = stdout;
        return !failed;
      }).catch((cause) => assert.fail(`${cause.message}: ${output}`));
    }
  }

  return {
    machines,
    homes,
    users,
    socket: join(directory, "api.sock"),
    run,
    connected,
    startHead,
    stopHead: (signal: NodeJS.Signals) => head.stop(signal),
    /** Kills the head's agent, and waits until the head has started the next one. */
    async killHeadAgent(): Promise<void> {
      const pid = () => readRecord(join(directory, "state/native/agent.json"))?.process?.pid;
      const old = pid();
      process.kill(old, "SIGKILL");
      // After an upgrade, the head must first compile the native programs.
      await until("the head's next agent", () => (pid() ?? old) !== old, 240);
    },
    /** Replaces the head with that of this checkout. */
    async upgradeHead(): Promise<void> {
      await head.stop("SIGTERM");
      head = createHead();
      await startHead();
    },
    async start(): Promise<void> {
      await startHead();
      const first = ["--mac", `${rack.client("n1").mac}+`, "--ip", "10.77.0.11+"];
      const { exitCode, stderr } = await head.provision("add-node", "n[1-3]", ...first);
      assert.equal(exitCode, 0, stderr);
      await Promise.all(machines.map((machine) => machine.powerOn()));
      await connected();
    },
    /** Returns the ends of the logs of the head and the nodes. */
    evidence: (): string[] =>
      [{ name: headName, log: head.said() }, ...machines].flatMap(({ name, log }) =>
        log
          .split("\n")
          .slice(-15, -1)
          .map((line) => `${name}: ${line}`),
      ),
  };
}
