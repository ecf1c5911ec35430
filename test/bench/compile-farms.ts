import { chmodSync, chownSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { Bench } from "./measuring.ts";
import type { RivalProgram } from "./rivals.ts";
import { pause } from "./workplace.ts";

/** A machine of the farm; the first is the home. */
export type FarmMachine = {
  address: string;
  /** What starts a program there, in its network and with its share of a processor. */
  enter: readonly string[];
};

/** A running distcc or icecream. `environment` puts it in place of the compiler. */
export type Farm = {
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

/** In a larger farm the home node is busy with preprocessing, and compiling there would only starve the others. */
export const compilesAtHome = (machines: number): boolean => machines <= 5;

/**
 * Returns a PATH whose compiler passes C files to the rival. Other calls go straight to gcc: Linux's makefiles test some 40 options at each start,
 * and a short build would otherwise measure mostly how slowly the rival runs those tests.
 */
function masquerade(command: readonly string[], directory: string): string {
  const programs = join(directory, "bin");
  mkdirSync(programs, { recursive: true });
  const script = `#!/bin/sh
PATH=\${PATH#*:}
case "$* " in *".c "*) exec ${command.join(" ")} gcc "$@" ;; esac
exec gcc "$@"
`;
  for (const name of ["cc", "gcc"]) writeFileSync(join(programs, name), script, { mode: 0o755 });
  return `${programs}:${process.env["PATH"] ?? ""}`;
}

/** Starts a server on all machines but the home node. Pump mode is not used, because Debian 12's include server crashes with its Python. */
async function startDistcc(bench: Bench, machines: readonly FarmMachine[], place: string): Promise<Farm> {
  const { command, root } = await bench.rivals.get("distcc");
  const others = machines.slice(1);
  const program = [...command.slice(0, -1), join(root, "usr/bin/distccd")];
  const servers = others.map((machine) => {
    const network = ["--allow", "10.77.0.0/24", "--listen", machine.address, "--enable-tcp-insecure"];
    const words = ["--daemon", "--no-detach", "--jobs", "2", "--user", "nobody", "--log-stderr"];
    return run(machine, [...program, ...words, ...network]);
  });
  const directory = join(place, "distcc");
  const hosts = others.map(({ address }) => `${address}/2`);
  return {
    environment: {
      PATH: masquerade(command, directory),
      DISTCC_HOSTS: [...(compilesAtHome(machines.length) ? ["localhost/1"] : []), ...hosts].join(" "),
      DISTCC_DIR: directory,
    },
    stop: async () => await end(servers),
  };
}

/** Its scheduler and a daemon at home, daemons on the others; the compiler goes to them in an archive, as they do not share a root. */
async function startIcecream(bench: Bench, machines: readonly FarmMachine[], place: string): Promise<Farm> {
  const { command, root } = await bench.rivals.get("icecream");
  const directory = join(place, "icecream");
  const [home] = machines;
  if (home === undefined) throw new Error("no machines");
  const client = await icecreamClient({ command, root }, directory);
  const prefix = command.slice(0, -1);
  const servers = [run(home, [...prefix, join(root, "usr/sbin/icecc-scheduler"), "-n", "bench"])];
  await pause(500);
  // The daemons would take this machine's load for their own, and refuse jobs. Counters that stand still mean an idle machine.
  const counters = join(directory, "stat");
  writeFileSync(counters, readFileSync("/proc/stat"));
  const idle = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /proc/stat && exec "$@"', counters];
  const jobsAtHome = compilesAtHome(machines.length) ? "1" : "0";
  const logs = machines.map((machine, index) => {
    const base = join(directory, `${index}`);
    mkdirSync(base);
    chownSync(base, nobody, nobody);
    const where = ["-n", "bench", "-s", home.address, "-N", `m${index}`, "-u", "nobody", "-b", base];
    const words = [...where, "-m", index === 0 ? jobsAtHome : "2", "-l", `${base}.log`, "-vvv"];
    const own = { ICECC_TEST_SOCKET: `${base}.sock` };
    servers.push(run(machine, [...idle, ...prefix, join(root, "usr/sbin/iceccd"), ...words], own));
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
  const environment = { ...client, ICECC_TEST_SOCKET: join(directory, "0.sock") };
  return { environment, stop: async () => await end(servers) };
}

/** Packs the compiler into `directory`, and returns the variables with which a build uses icecream. */
export async function icecreamClient(
  { command, root }: Pick<RivalProgram, "command" | "root">,
  directory: string,
): Promise<Record<string, string>> {
  mkdirSync(directory, { recursive: true });
  chmodSync(directory, 0o1777);
  await execa(join(root, "usr/bin/icecc-create-env"), ["/usr/bin/gcc", "/usr/bin/g++"], { cwd: directory });
  const archive = readdirSync(directory).find((name) => name.endsWith(".tar.gz")) ?? "";
  return {
    PATH: masquerade(command, directory),
    // Otherwise a file with warnings is compiled again on the home node.
    ICECC_CARET_WORKAROUND: "0",
    ICECC_VERSION: join(directory, archive),
  };
}

function isConnected(log: string): boolean {
  try {
    return readFileSync(log, "utf8").includes("Connected to scheduler");
  } catch {
    return false; // it has not begun yet
  }
}
