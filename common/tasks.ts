/**
 * Tasks are work on a node's hardware that the head requests. Part of the contract (contract.ts).
 *
 * While a node has a task, the response to each of its reports has the header `Provision-Task`. The agent then sends:
 *
 *     POST /task          credential   TaskRequest   200: AssignedTask; 204: there is none any more
 *     POST /task-result   credential   TaskOutcome   204
 *
 * An agent that restarts fetches the task again, so every task must be safe to repeat.
 */

export const taskHeader = "Provision-Task";

/** The program that runs a task. It reads a `Task` on standard input, and prints a `TaskResult`. */
export const taskProgram = "/usr/lib/provision/hardware.mjs";

/** The agent kills the program after this time. */
export const taskLimitMs = 120_000;

/** The TCP port on which one node of a pair listens during a network test. */
export const networkTestPort = 7947;

/** The name of the account that the head creates on a BMC. */
export const bmcAccountName = "provision";

export type BmcNetwork = {
  address: string;
  netmask: string;
  /** If absent, the BMC keeps its gateway. */
  gateway?: string;
  /** 0 turns tagging off. If absent, the BMC keeps its VLAN. */
  vlan?: number;
  /** The IPMI channel. Default: the LAN channel that is in use. */
  channel?: number;
};

/** This task has a secret. */
export type BmcTask = BmcNetwork & {
  kind: "bmc";
  password: string;
  enablesIpmi: boolean;
  /** The MAC address of the NIC to prefer. */
  mac?: string;
  /** Set if a device responds at `address`. The node refuses the task unless that is its BMC. `mac` is unknown behind a router. */
  responder?: { mac?: string };
};

/** Both nodes of a pair get the same `token`. The one without a `peer` listens. */
export type NetworkTask = { kind: "network"; token: string; peer?: string };

/** Peers get the same `maxBytes` for their buffers, because a smaller buffer stays in the CPU's caches and seems faster. */
export type ComputeTask = { kind: "compute"; maxBytes: number };

/** `vlans` has the IDs of the VLANs that the bond carries. */
export type BondToTest = { name: string; nics: readonly string[]; vlans: readonly number[] };

/** All nodes of one check get the same `token`, of 32 hexadecimal digits, by which they recognize one another's frames. */
export type CablesTask = { kind: "cables"; token: string; bonds: readonly BondToTest[] };

/** `detail` explains a state other than `ok`. */
export type CableResult = { bond: string; nic: string; state: "ok" | "wrong" | "unknown"; detail?: string };

export type Task = BmcTask | NetworkTask | ComputeTask | CablesTask;

export const taskKinds: readonly Task["kind"][] = ["bmc", "network", "compute", "cables"];

/** `kinds` lists the tasks that the agent can run. */
export type TaskRequest = { kinds: readonly string[] };

export type AssignedTask = { id: string; task: Task };

/** `cpu` is in MB/s hashed, `memory` in MB/s copied, and `network` in Mbit/s received. `mac` is that of the BMC. */
export type TaskResult = {
  error?: string;
  mac?: string;
  cpu?: number;
  memory?: number;
  network?: number;
  cables?: readonly CableResult[];
};

export type TaskOutcome = TaskResult & { id: string };

/** The longest error in a result, in characters. */
export const taskErrorLimit = 500;
