// The ways in which a standby can be unfit while its member runs. Each returns the function that repairs it.
import {
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { once } from "node:events";
import { replaceFile } from "../../../server/base/os/files.ts";
import type { Machine, Machines } from "./pair-machines.ts";

export type Scene = { machines: Machines; active: Machine; standby: Machine };
type Repair = () => unknown;

export type StandbyFault = {
  name: string;
  /** What the status must report. A fault without it does not prevent a failover. */
  problem?: RegExp;
  inject: (scene: Scene) => Promise<Repair> | Repair;
};

/** The image version that the test must create. */
export const imageVersion = "20260101-00000001";

/** Runs another program that listens on a port of a machine. */
export async function occupy(
  { rack }: Machines,
  { name }: Machine,
  transport: "tcp" | "udp",
  port: number,
  address = "0.0.0.0",
): Promise<Repair> {
  const listen = transport === "tcp" ? "net.createServer().listen" : "dgram.createSocket('udp4').bind";
  const script = `${listen}(${port}, "${address}", () => console.log("listening"))`;
  const program = rack.spawn(rack.client(name), [process.execPath, "-e", script]);
  const exited = program.then((result) => Promise.reject(new Error(String(result.stderr))));
  await Promise.race([program.stdout && once(program.stdout, "data"), exited]);
  return () => (program.kill(), program);
}

/** Changes a machine's configuration file. */
export function editConfig(machine: Machine, change: (text: string) => string): Repair {
  const file = machine.file("etc/provision.yaml");
  const text = readFileSync(file, "utf8");
  replaceFile(file, change(text));
  return () => replaceFile(file, text);
}

function takenPort(server: string, transport: "tcp" | "udp", port: number): StandbyFault {
  return {
    name: `another program has the port of ${server}`,
    problem: new RegExp(`${server}: port ${port} is already in use`),
    inject: ({ machines, standby }) => occupy(machines, standby, transport, port),
  };
}

function brokenProgram(program: string): StandbyFault {
  return {
    name: `${program} does not run`,
    problem: new RegExp(`bin/${program}`),
    inject: ({ standby }) => {
      mkdirSync(standby.file("bin"), { recursive: true });
      writeFileSync(standby.file(`bin/${program}`), "#!/bin/sh\nexit 127\n", { mode: 0o755 });
      return () => rmSync(standby.file(`bin/${program}`));
    },
  };
}

/** Moves a file of the standby aside, and lets `create` put something else there. */
function replaced(name: string, create: (path: string) => void = () => undefined): StandbyFault["inject"] {
  return ({ standby }) => {
    const [path, aside] = [standby.file(name), standby.file("aside")];
    if (existsSync(path)) renameSync(path, aside);
    create(path);
    return () => {
      rmSync(path, { force: true });
      if (existsSync(aside)) renameSync(aside, path);
    };
  };
}

function command(machine: Machine, words: string): Promise<unknown> {
  return machine.exec("sh", "-c", words).then(({ exitCode, stderr }) => {
    if (exitCode !== 0) throw new Error(`${words}: ${stderr}`);
    return undefined;
  });
}

export const standbyFaults: readonly StandbyFault[] = [
  takenPort("http", "tcp", 8080),
  takenPort("dhcp", "udp", 67),
  takenPort("tftp", "udp", 69),
  takenPort("nfs", "tcp", 2049),
  takenPort("dns", "udp", 53),
  takenPort("the service web", "tcp", 80),
  {
    name: "another program has the HTTP port on the standby's own address",
    inject: ({ machines, standby }) =>
      occupy(machines, standby, "tcp", 8080, standby.name === "head1" ? "10.77.0.2" : "10.77.0.3"),
  },
  brokenProgram("ganesha.nfsd"),
  brokenProgram("haproxy"),
  {
    name: "the shared directory is a link",
    problem: /shared is reached through a symbolic link/,
    inject: replaced("shared", (path) => symlinkSync("aside", path)),
  },
  {
    name: "a file is in the place of a state directory",
    problem: /loaders is not a directory/,
    inject: replaced("state/loaders", (path) => writeFileSync(path, "")),
  },
  { name: "a loader is missing", problem: /serves undionly\.kpxe/, inject: replaced("ipxe/undionly.kpxe") },
  {
    name: "a kernel is missing",
    problem: /vmlinuz is missing/,
    inject: replaced(`images/debian-13/${imageVersion}/vmlinuz`),
  },
  {
    name: "the configuration has an error",
    problem: /provision\.yaml has 1 error/,
    inject: ({ standby }) => editConfig(standby, (text) => `${text}unknownKey: 1\n`),
  },
  {
    name: "the configuration names another interface",
    problem: /interface has changed/,
    inject: ({ standby }) => editConfig(standby, (text) => text.replace("eth0", "eth7")),
  },
  {
    name: "the database is deleted",
    inject: ({ standby }) => (rmSync(standby.file("state/provision.db")), () => undefined),
  },
  {
    name: "the database is truncated",
    inject: ({ standby }) => (truncateSync(standby.file("state/provision.db"), 5000), () => undefined),
  },
  {
    name: "a firewall separates the etcd of the standby from that of the witness",
    problem: /cannot reach the etcd of witness/,
    inject: async ({ standby }) => {
      const chain = (hook: string, side: string): string =>
        `chain on_${hook} { type filter hook ${hook} priority 0; ip ${side} 10.77.0.4 tcp dport 7380 drop; }`;
      await command(
        standby,
        `nft 'table ip fault { ${chain("input", "saddr")}; ${chain("output", "daddr")}; }'`,
      );
      return () => command(standby, "nft delete table ip fault");
    },
  },
  {
    name: "another machine has the moving address",
    problem: /another machine .* has the address 10\.77\.0\.1/,
    inject: async ({ machines: { witness } }) => {
      await command(witness, "ip address add 10.77.0.1/24 dev eth0");
      return () => command(witness, "ip address delete 10.77.0.1/24 dev eth0");
    },
  },
  {
    name: "Provision is killed",
    problem: /is unreachable/,
    inject: async ({ standby }) => {
      await standby.stop("SIGKILL");
      return standby.start;
    },
  },
];
