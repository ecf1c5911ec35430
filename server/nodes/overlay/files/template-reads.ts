import type { Variables } from "../../../state/model/settings/variables.ts";

/** The values of a template's view that can differ from node to node. */
export const ownValues = ["node", "settings", "variables", "dns"] as const;

/**
 * A part of the inventory that is equal for all nodes:
 *
 * - `nodes`: the list of nodes, without their variables;
 * - `all variables`, `variable NAME`: the variables of the nodes in that list;
 * - `known variable NAME`, `known group NAME`: whether the name exists.
 */
export type InventoryRead =
  | "nodes"
  | "all variables"
  | `${"variable" | "known variable" | "known group"} ${string}`;

export type TemplateRead = (typeof ownValues)[number] | InventoryRead;

/** The reads of the part of a rendering that is running. Parts are synchronous, so there is only one at a time. */
let current: Set<TemplateRead> | undefined;

/** A template's view calls this whenever it hands out a value that can change while the head runs. */
export function noteRead(read: TemplateRead): void {
  current?.add(read);
}

/** Runs a part of a rendering, and adds what it reads to `reads`. */
export function recordingReads(reads: Set<TemplateRead>, part: () => string): string {
  current = reads;
  try {
    return part();
  } finally {
    current = undefined;
  }
}

function noteVariable(name: string | symbol): void {
  if (typeof name === "string") noteRead(`variable ${name}`);
}

const traps: ProxyHandler<Variables> = {
  get: (variables, name): unknown => {
    noteVariable(name);
    return Reflect.get(variables, name);
  },
  has: (variables, name) => {
    noteVariable(name);
    return Reflect.has(variables, name);
  },
  getOwnPropertyDescriptor: (variables, name) => {
    noteVariable(name);
    return Reflect.getOwnPropertyDescriptor(variables, name);
  },
  ownKeys: (variables) => {
    noteRead("all variables");
    return Reflect.ownKeys(variables);
  },
};

/** Returns the variables of a listed node in a form that notes every read, by whichever path or helper a template gets there. */
export function observedVariables(variables: Variables): Variables {
  return new Proxy(variables, traps);
}
