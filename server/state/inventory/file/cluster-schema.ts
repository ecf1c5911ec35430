import { z } from "zod";
import { type PlacedYaml, parsePlacedYaml } from "../../../base/lib/placed-yaml.ts";
import { authorizedKeyError, privateKeyError } from "../../../base/lib/ssh-keys.ts";
import { listSyntax, splitNames } from "../../../base/lib/yaml-by-schema.ts";
import { loaderKinds, parseLoaderKind } from "../../model/arch.ts";
import { kernelArgumentSyntax } from "../../model/kernel-argument-list.ts";
import { settingsSchema } from "../../model/settings/schema.ts";
import { clusterFileVersion, unknownAddress } from "./write-cluster.ts";

export const entries = z.record(z.string(), z.unknown(), "expected a map keyed by name");
export const fileSchema = z.strictObject({
  version: z.literal(
    clusterFileVersion,
    `expected version: ${clusterFileVersion} (the version of the cluster file format)`,
  ),
  groups: entries.nullable().exactOptional(),
  nodes: entries.nullable().exactOptional(),
  services: entries.nullable().exactOptional(),
});

const text = z.string();
const texts = z.array(text);
const optionValue = z.union([text, texts], "expected a value or a list").transform((value) => [value].flat());

const shared = {
  groups: z.array(text).register(listSyntax, { split: splitNames }).exactOptional(),
  image: text.exactOptional(),
  loader: z
    .preprocess(
      (value) => (typeof value === "string" ? parseLoaderKind(value) : value),
      z.enum(loaderKinds, `expected one of ${loaderKinds.join(", ")}`),
    )
    .exactOptional(),
  kernelArguments: z.array(text).register(listSyntax, kernelArgumentSyntax).exactOptional(),
  options: z
    .record(z.string(), optionValue, "expected options such as ntp-servers: 10.0.1.1")
    .exactOptional(),
  settings: z.unknown().optional(),
};
export const sshHostKeySchema = z
  .strictObject({
    privateKey: z
      .string()
      .regex(
        /^-----BEGIN OPENSSH PRIVATE KEY-----\n[A-Za-z0-9+/=\n]+-----END OPENSSH PRIVATE KEY-----\n?$/,
        "expected an OpenSSH private key",
      ),
    publicKey: z
      .string()
      .regex(
        /^ssh-ed25519 [A-Za-z0-9+/]+=*(?: [^\n]*)?\n?$/,
        "expected an OpenSSH public key of type ssh-ed25519",
      ),
  })
  .superRefine(({ privateKey, publicKey }, context) => {
    const publicError = authorizedKeyError(publicKey.trim());
    const message = publicError ?? privateKeyError(privateKey, publicKey);
    const path = [publicError === undefined ? "privateKey" : "publicKey"];
    if (message !== undefined && context.issues.length === 0)
      context.addIssue({ code: "custom", path, message });
  });
export const groupSchema = z.strictObject(
  shared,
  "expected a map of group fields, such as image or settings",
);
export const nodeSchema = z.strictObject(
  {
    ...shared,
    macs: texts.exactOptional(),
    ip: text
      .refine(
        (value) => value !== unknownAddress,
        "the import could not read this node's address; enter it, or delete this line to keep the current address or get a free one",
      )
      .exactOptional(),
    serial: text.exactOptional(),
    uuid: text.exactOptional(),
    clientIds: texts.exactOptional(),
    relayPort: text.exactOptional(),
    machineId: z
      .string()
      .regex(/^[0-9a-f]{32}$/, "expected 32 hexadecimal digits")
      .exactOptional(),
    sshHostKey: sshHostKeySchema.exactOptional(),
  },
  "expected a map of node fields, such as macs or ip",
);

export const serviceSchema = z.strictObject(
  {
    nodes: texts.transform((ranges) => ranges.join(",")).exactOptional(),
    port: z.number("expected a port number").exactOptional(),
    listen: text.exactOptional(),
    check: text.exactOptional(),
    checkHost: text.exactOptional(),
    certificate: text.exactOptional(),
    key: text.exactOptional(),
    timeoutSeconds: z.number("expected a number of seconds").exactOptional(),
    trustedProxies: texts.exactOptional(),
  },
  "expected a map of service fields, such as nodes, port and listen",
);

/** The types of the whole file. Entries are validated one by one, so that an error in one does not hide the others. */
const fileTypes = fileSchema.extend({
  groups: z.record(z.string(), groupSchema.extend({ settings: settingsSchema })),
  nodes: z.record(z.string(), nodeSchema.extend({ settings: settingsSchema })),
  services: z.record(z.string(), serviceSchema),
});

/** Parses the YAML of a cluster file without validating it. */
export function parseClusterYaml(source: string, file: string): PlacedYaml {
  const yaml = parsePlacedYaml(source, file, { schema: fileTypes });
  if (yaml.faults.length === 0) return yaml;
  // The parser quotes what it cannot read, such as a password that starts with * or |.
  const lines = source.split("\n");
  const message =
    "invalid YAML in a line with a secret; check the indentation, and put the value in single quotes";
  const faults = yaml.faults.map((fault) => {
    const line = lines[Number(fault.source?.split(":").at(-1)) - 1] ?? "";
    return /\b(?:password|kgKey)["']?:|\bsecret: *true/.test(line) && /\*|: \S|\\|".{3,}"/.test(fault.message)
      ? { ...fault, message }
      : fault;
  });
  return { ...yaml, faults };
}
