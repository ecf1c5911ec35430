// The faults that the fault test injects into a pair. Each returns the function that ends it.
import { cpSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa, execaSync } from "execa";
import { memberPorts } from "../../../server/standby/membership.ts";
import { replaceFile } from "../../../server/base/os/files.ts";
import { pairMachines } from "./etcd-members.ts";
import type { HeadPair, PairMachine } from "./head-pair.ts";
import type { Random } from "../general/seed.ts";

type Scene = { pair: HeadPair; random: Random };

export type Fault = {
  name: string;
  /** Set if the other head must take over when the fault hits the active head. */
  deposes?: true;
  headsOnly?: true;
  inject: (machine: PairMachine, scene: Scene) => Promise<() => Promise<unknown>>;
};

const diskSize = "size=1g";
const members = `{ ${pairMachines.map(({ address }) => address).join(", ")} }`;
const ports = `{ ${Object.values(memberPorts).join(", ")} }`;
const nothing = async (): Promise<void> => undefined;

/** Drops packets between a machine and the other members. The client still reaches both heads, so it would see two that serve. */
function partition(rules: { input?: string; output?: string }): Fault["inject"] {
  return async ({ member: { host } }, { pair: { rack } }) => {
    const chains = Object.entries(rules).map(([hook, match]) => {
      const external = hook === "input" ? "iifname eth0 ip saddr" : "oifname eth0 ip daddr";
      return `chain on_${hook} {\ntype filter hook ${hook} priority 0\n${external} ${members} ${match} drop\n}\n`;
    });
    await rack.exec(host, ["nft", "-f", "-"], { input: `table ip fault {\n${chains.join("")}}\n` });
    return () => rack.exec(host, ["nft", "delete", "table", "ip", "fault"]);
  };
}

/** Cuts a head off from the nodes and the other head, while it reaches the witness over a second link. */
const unplug: Fault["inject"] = async ({ member }, { pair: { rack, witness } }) => {
  const peer = ["type", "veth", "peer", "name", "eth1", "netns", witness.member.host.namespace];
  await rack.exec(member.host, ["ip", "link", "add", "eth1", ...peer]);
  for (const [from, to] of [
    [member, witness.member],
    [witness.member, member],
  ] as const) {
    const route = `${to.membership.self.address} dev eth1 src ${from.membership.self.address}`;
    await rack.exec(from.host, ["ip", "-batch", "-"], { input: `link set eth1 up\nroute add ${route}\n` });
  }
  await member.setLink("down");
  return () => member.setLink("up").then(() => rack.exec(member.host, ["ip", "link", "delete", "eth1"]));
};

function freeze(name?: string): Fault["inject"] {
  return async (machine) => {
    await machine.signal("SIGSTOP", name);
    return () => machine.signal("SIGCONT", name);
  };
}

export const faults: readonly Fault[] = [
  {
    name: "crash",
    deposes: true,
    inject: async (machine) => {
      await machine.crash();
      return () => machine.member.setLink("up");
    },
  },
  { name: "kill", deposes: true, inject: (machine) => machine.stop("SIGKILL").then(() => nothing) },
  { name: "stop", deposes: true, inject: (machine) => machine.stop().then(() => nothing) },
  { name: "kill etcd", inject: (machine) => machine.signal("SIGKILL", "etcd").then(() => nothing) },
  { name: "freeze", deposes: true, inject: freeze() },
  { name: "freeze etcd", inject: freeze("etcd") },
  {
    name: "freeze provision serve",
    deposes: true,
    headsOnly: true,
    inject: async ({ pid = Number.NaN }) => {
      process.kill(pid, "SIGSTOP");
      return async () => process.kill(pid, "SIGCONT");
    },
  },
  { name: "partition", deposes: true, inject: partition({ input: "", output: "" }) },
  { name: "drop received packets", deposes: true, inject: partition({ input: "" }) },
  { name: "unplug the nodes' network", deposes: true, headsOnly: true, inject: unplug },
  { name: "block incoming connections", inject: partition({ input: `tcp dport ${ports}` }) },
  { name: "block outgoing connections", inject: partition({ output: `tcp dport ${ports}` }) },
  {
    name: "clock step",
    headsOnly: true,
    inject: async (machine, { random }) => {
      replaceFile(clockFile(machine), String(Math.round((random() * 4 - 2) * 3_600_000)));
      return async () => replaceFile(clockFile(machine), "0");
    },
  },
  {
    name: "full disk",
    inject: async ({ member: { stateDirectory } }) => {
      const resize = (size: string) =>
        execa("mount", ["-o", `remount,${size}`, stateDirectory], { reject: false });
      // A tmpfs cannot shrink below its content, which may grow meanwhile.
      for (let attempt = 0; attempt < 100; attempt++) {
        const { blocks, bfree, bsize } = statfsSync(stateDirectory);
        if (!(await resize(`size=${(blocks - bfree) * bsize}`)).failed) return () => resize(diskSize);
      }
      throw new Error(`cannot fill ${stateDirectory}`);
    },
  },
];

function clockFile({ member }: PairMachine): string {
  // The heads copy all files in the directory of the configuration to each other.
  return `${member.directory}.clock`;
}

/** Gives a machine a disk and a clock of its own. Returns the function that unmounts the disk. */
export function prepareForFaults(machine: PairMachine): () => void {
  const { stateDirectory } = machine.member;
  const copy = `${stateDirectory}.copy`;
  cpSync(stateDirectory, copy, { recursive: true });
  execaSync("mount", ["-t", "tmpfs", "-o", diskSize, "provision-test", stateDirectory]);
  cpSync(copy, stateDirectory, { recursive: true });
  rmSync(copy, { recursive: true });
  writeFileSync(clockFile(machine), "0");
  machine.env = {
    NODE_OPTIONS: `--import=${join(import.meta.dirname, "../head/stepped-clock-driver.ts")}`,
    PROVISION_TEST_CLOCK_FILE: clockFile(machine),
  };
  return () => void execaSync("umount", ["--lazy", stateDirectory], { reject: false });
}
