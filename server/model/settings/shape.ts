/** How settings are put together, for all that walks them by path: inheritance, flags, printing. The schema (settings-schema.ts) has what is valid. */
export type Shape =
  /** Inherited whole; the word says how the text of a flag is read (setting-text.ts). */
  | { kind: "text" | "number" | "flag" | "list" | "pairs" | "routes" | "carrier" | "bond-option" }
  /** Things by name. */
  | { kind: "named"; of: Shape }
  /** `ways`: of these sets of fields, each a way of saying the same thing, only the nearest layer's is in force. */
  | { kind: "fields"; fields: Readonly<Record<string, Shape>>; ways?: readonly (readonly string[])[] };

const text: Shape = { kind: "text" };
const number: Shape = { kind: "number" };
const flag: Shape = { kind: "flag" };
const list: Shape = { kind: "list" };
const routes: Shape = { kind: "routes" };

const addressing = { addresses: list, mtu: number, routes };

function named(fields: Readonly<Record<string, Shape>>, ways?: readonly (readonly string[])[]): Shape {
  return { kind: "named", of: { kind: "fields", fields, ...(ways === undefined ? {} : { ways }) } };
}

/** The shape of all settings. */
export const settingsShape: Shape & { kind: "fields" } = {
  kind: "fields",
  fields: {
    root: text,
    network: { kind: "fields", fields: { renderer: text } },
    interfaces: named({ mac: text, card: text, port: number, pci: text, ...addressing }, [
      ["mac"],
      ["card", "port"],
      ["pci"],
    ]),
    bonds: named(
      {
        ports: list,
        pairs: { kind: "pairs" },
        mode: text,
        options: { kind: "named", of: { kind: "bond-option" } },
        lacpFallback: flag,
        ...addressing,
      },
      [["ports"], ["pairs"]],
    ),
    vlans: named({ parent: text, id: number, ...addressing }),
    bridges: named({ ports: list, stp: flag, ...addressing }),
    disks: named({
      path: text,
      serial: text,
      model: text,
      size: text,
      bus: text,
      rotational: flag,
      count: number,
    }),
    arrays: named({ level: number, disks: list, size: text, spares: list, chunk: text, scrub: text }),
    filesystems: named({
      on: { kind: "carrier" },
      type: text,
      label: text,
      options: list,
      mode: text,
      scratch: flag,
    }),
    files: named({ template: text, content: text, mode: text, owner: text, secret: flag }, [
      ["template"],
      ["content"],
    ]),
    services: { kind: "named", of: text },
  },
};
