import type { InterfaceConfig } from "./config.ts";
import { addressCommand, type MachineNetwork, machineErrors } from "./machine.ts";
import type { Explanation } from "../model/explanation.ts";

/** What is wrong with the head's interface. */
export type InterfaceProblem = Required<Explanation> & {
  /**
   * `missing`: the interface or its IPv4 address is gone. `down`: it is switched off. `ipv6`: only IPv6 is affected.
   * `warning`: the head still serves whatever reaches it.
   */
  kind: "missing" | "down" | "ipv6" | "warning";
};

export type InterfaceState = {
  /** The properties that open sockets depend on. Undefined while the interface or its IPv4 address is missing. */
  device: { index: number; mac: string | undefined; mtu: number } | undefined;
  problem: InterfaceProblem | undefined;
};

/** Compares the configured interface with the machine's. */
export function interfaceState(config: InterfaceConfig, machine: MachineNetwork): InterfaceState {
  const name = config.interface;
  const problem = problemOf(config, machine);
  const link = machine.links?.[name];
  const isUsable = link !== undefined && problem?.kind !== "missing";
  return { device: isUsable ? { ...link, mac: machine.macs[name] } : undefined, problem };
}

function problemOf(config: InterfaceConfig, machine: MachineNetwork): InterfaceProblem | undefined {
  const name = config.interface;
  const errors = machineErrors(config, machine);
  const [error] = errors;
  const mismatch = { message: error?.message ?? "", hint: addressCommand(config, errors) };
  const key = error?.path[0];
  if (key === "interface")
    return { ...mismatch, kind: "missing", hint: `create ${name}, or correct interface in ${config.file}` };
  if (key === "address") return { ...mismatch, kind: "missing" };
  const flags = machine.flags[name] ?? [];
  if (!flags.includes("UP"))
    return { kind: "down", message: `${name} is down`, hint: `ip link set ${name} up` };
  if (key !== undefined) return { ...mismatch, kind: key === "ipv6" ? "ipv6" : "warning" };
  if (!flags.includes("NO-CARRIER")) return undefined;
  return {
    kind: "warning",
    message: `${name} has no carrier`,
    hint: "check the head's cable and its switch port",
  };
}
