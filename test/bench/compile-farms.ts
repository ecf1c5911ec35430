import { chmodSync, chownSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { Bench } from "./measuring.ts";
import { pause } from "./workplace.ts";

/** A machine of the farm; the first is the home. */
export type FarmMachine = {
  address: string;
  /** What starts a program there, in its network and with its share of a processor. */
  enter: readonly string[];
};

/** A compiler that has others do its work: what goes before `gcc`, with which environment, and its end. */
export type Farm = {
  command: string;
  environment: Readonly<Record<string, string>>;
  stop: () => Promise<void>;
};
export type FarmName = "distcc" | "icecream";

type Running = { kill: (signal: NodeJS.Signals) => boolean } & Promise<unknown>;

const nobody = 65_534;

export const startFarm: Readonly<
  Record<FarmName, (bench: Bench, machines: readonly FarmMachine[], place: string) => Promise<Farm>>
> = { distcc: startDistcc, icecream: startIcecream };

const run = ({ enter }: FarmMachine, words: readonly string[], env = {}): Running => {
  const [file = "", ...argv] = [...enter, ...words];
  return execa(file, argv, { env, reject: false, stdio: "ignore" });
};

async function end(servers: readonly Running[]): Promise<void> {
  for (const server of servers) server.kill("SIGTERM");
  await Promise.all(servers);
}

/** Its servers on all machines but the home, which does what they leave, and preprocesses. */
async function startDistcc(bench: Bench, machines: readonly FarmMachine[], place: string): Promise<Farm> {
  const { command, root } = await bench.rivals.get("distcc");
  const others = machines.slice(1);
  const program = [...command.slice(0, -1), join(root, "usr/bin/distccd")];
  const servers = others.map((machine) => {
    const network = ["--allow", "10.77.0.0/24", "--listen", machine.address, "--enable-tcp-insecure"];
    const words = ["--daemon", "--no-detach", "--jobs", "2", "--user", "nobody", "--log-stderr"];
    return run(machine, [...program, ...words, ...network]);
  });
  mkdirSync(join(place, "distcc"), { recursive: true });
  const hosts = ["localhost/1", ...others.map(({ address }) => `${address}/2`)].join(" ");
  return {
    command: command.join(" "),
    environment: { DISTCC_HOSTS: hosts, DISTCC_DIR: join(place, "distcc"), DISTCC_FALLBACK: "1" },
    stop: async () => await end(servers),
  };
}

/** Its scheduler and a daemon at home, daemons on the others; the compiler goes to them in an archive, as they do not share a root. */
async function startIcecream(bench: Bench, machines: readonly FarmMachine[], place: string): Promise<Farm> {
  const { command, root } = await bench.rivals.get("icecream");
  const directory = join(place, "icecream");
  const [home] = machines;
  if (home === undefined) throw new Error("no machines");
  mkdirSync(directory, { recursive: true });
  chmodSync(directory, 0o1777);
  await execa(join(root, "usr/bin/icecc-create-env"), ["/usr/bin/gcc", "/usr/bin/g++"], { cwd: directory });
  const archive = readdirSync(directory).find((name) => name.endsWith(".tar.gz")) ?? "";
  const prefix = command.slice(0, -1);
  const servers = [run(home, [...prefix, join(root, "usr/sbin/icecc-scheduler"), "-n", "bench"])];
  await pause(500);
  const logs = machines.map((machine, index) => {
    const base = join(directory, `${index}`);
    mkdirSync(base);
    chownSync(base, nobody, nobody);
    const where = ["-n", "bench", "-s", home.address, "-N", `m${index}`, "-u", "nobody", "-b", base];
    const words = [...where, "-m", index === 0 ? "1" : "2", "-l", `${base}.log`, "-vvv"];
    const own = { ICECC_TEST_SOCKET: `${base}.sock` };
    servers.push(run(machine, [...prefix, join(root, "usr/sbin/iceccd"), ...words], own));
    return `${base}.log`;
  });
  const deadline = performance.now() + 60_000;
  while (!logs.every(isConnected) && performance.now() < deadline) await pause(200);
  if (!logs.every(isConnected)) {
    await end(servers);
    throw new Error("the icecream daemons did not connect to the scheduler");
  }
  // The scheduler sends nothing to a machine before it has tried to reach it.
  await pause(5000);
  const environment = {
    ICECC_TEST_SOCKET: join(directory, "0.sock"),
    ICECC_VERSION: join(directory, archive),
  };
  return { command: command.join(" "), environment, stop: async () => await end(servers) };
}

function isConnected(log: string): boolean {
  try {
    return readFileSync(log, "utf8").includes("Connected to scheduler");
  } catch {
    return false; // it has not begun yet
  }
}
