import { undecodable } from "../../base/lib/decode-text.ts";
import { AppError } from "../../base/lib/errors.ts";

export type Place = { file: string; line: number };

/** `lost`: missing from the result. `changed`: imported in another form. `irrelevant`: has no purpose in Provision. */
export type NoteKind = "lost" | "changed" | "irrelevant";

/** An option of the import that changes what a note reports. The command line adds its flag to the note. */
type ImportOption = "column" | "where" | "sheet" | "secrets" | "encoding";

/** Why something was not imported as it is. Notes with the same reason are printed together, so `why` names no single item. */
export type Reason = { kind: NoteKind; why: string; option?: ImportOption };

export type Note = Place & Reason & { what: string };

const reasonOfKind =
  (kind: NoteKind) =>
  (why: string, option?: ImportOption): Reason => ({
    kind,
    why,
    ...(option === undefined ? {} : { option }),
  });

export const lost = reasonOfKind("lost");
export const changed = reasonOfKind("changed");
export const irrelevant = reasonOfKind("irrelevant");

/** Reasons that apply to several formats. */
export const reasons = {
  boot: irrelevant("the head selects the boot server and the boot file for each firmware type"),
  server: irrelevant("configures the old server, not the nodes"),
  network: irrelevant("networks are defined in the head's configuration"),
  leaseTime: changed("the lease time is set per network, with leaseSeconds in the head's configuration"),
  sharedOption: lost(
    "applies to a whole network; set it under options, router, dns or domain in the head's configuration",
  ),
  ipv6: lost("a node's IPv6 address is derived from the network prefix and its MAC address"),
  secondAddress: lost("a node has one inventory address; add others under settings.interfaces"),
  otherName: lost("a node has one name; add others under dnsRecords in the head's configuration"),
  image: lost(
    "the old server's images are not imported; build or import one, and set image and kernelArguments",
  ),
  localBoot: lost(
    "the old server does not boot this machine from the network, but the head will; set boot=local to keep it on its disk",
  ),
  conflict: lost("conflicts with an earlier value; a node can have only one"),
  ignoredHost: irrelevant("the old server refuses this machine, so it is not imported"),
  bmc: lost("is not imported; set what the BMC needs, such as bmc.driver, under settings.bmc"),
  bmcPassword: lost("BMC passwords are imported only on request", "secrets"),
  comment: lost("is not imported; to keep it, set the node's note"),
  circuit: lost(
    "a switch port also needs the relay's remote ID or address; set the node's relayPort to REMOTE/CIRCUIT",
  ),
  notNode: lost("is a switch, PDU or management controller, not a node"),
  pattern: lost(
    "is a pattern that cannot be evaluated, or that exceeds the limit of 200 characters; import the output of lsdef -z or nodeattrib, which has the values",
  ),
  unsupported: lost("is not imported; see provision help settings for what a node can have"),
} as const;

/** Returns true for a key or column whose value must not be printed. */
export function isSecretName(name: string): boolean {
  return /pass|pwd|secret|token|credential|community|psk|key\b|\bpw\b/i.test(name);
}

const longestItem = 160;

/**
 * Collects the notes of an import. Importers quote only names and addresses, and never the value of a key that they do not
 * know. Credentials within such text are hidden here.
 */
export class ImportReport {
  readonly #notes = new Map<string, Note>();

  add({ file, line }: Place, item: string, reason: Reason): void {
    const isGarbled = reason.kind === "lost" && item.includes(undecodable);
    const { kind, why, ...advice } = isGarbled
      ? lost(`${reason.why}; it has a character in another encoding`, "encoding")
      : reason;
    const shown = item
      .slice(0, longestItem)
      .replaceAll(/(?<=\/\/)[^\s/@]+@/g, "(hidden)@")
      .replaceAll(/([\w.-]+)=\S+/g, (pair, key: string) => (isSecretName(key) ? `${key}=(hidden)` : pair))
      .replaceAll(/[\p{Cc}\p{Cf}]+/gu, " ");
    const what = item.length > longestItem ? `${shown}…` : shown;
    this.#notes.set(`${file}\n${line}\n${what}\n${why}`, { file, line, kind, what, why, ...advice });
  }

  /** Returns the notes by file and line. */
  notes(): Note[] {
    const byFile = Map.groupBy(this.#notes.values(), ({ file }) => file);
    return [...byFile.values()].flatMap((notes) => notes.sort((one, other) => one.line - other.line));
  }
}

/** Creates the error for a file that its own program would refuse. */
export function syntaxError({ file, line }: Place, message: string): AppError {
  return new AppError("invalid", `${file} cannot be read`, {
    errors: [{ source: `${file}:${line}`, path: [], message }],
  });
}
