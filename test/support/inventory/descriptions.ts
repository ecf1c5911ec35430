import { fc } from "../general/fast-check.ts";
import { readOptionText } from "../../../server/state/dhcp-options/option-text.ts";
import { ipv4FromNumber } from "../../../server/base/lib/ipv4.ts";
import { parseMac } from "../../../server/base/lib/mac.ts";
import type { DescribedNode, Description } from "../../../server/state/model/description.ts";
import { parseClientId, parseRelayPort, parseUuid } from "../../../server/state/model/machine-identity.ts";
import type { Group } from "../../../server/state/model/node.ts";
import type { Settings } from "../../../server/state/model/settings/settings.ts";

/** Texts that trip up who writes YAML by hand. */
const awkwardText = fc.oneof(
  fc.string({ maxLength: 30 }),
  fc.string({ unit: "binary", maxLength: 20 }),
  fc.constantFrom(
    "",
    " ",
    "null",
    "yes",
    "0x10",
    "1e3",
    "- a",
    "a: b",
    "#",
    "'",
    '"',
    "%a",
    "a\n",
    "\na",
    "a \nb\n",
    "a\tb\n\n",
    "\r\n",
    "…",
    "\u2028",
    "---\n",
    "{a",
    "~",
  ),
);

const settings: fc.Arbitrary<Settings> = fc
  .record(
    {
      root: fc.constantFrom("nfs", "nfs-directory", "ram"),
      network: fc.constant({ renderer: "ifupdown" }),
      interfaces: fc.dictionary(
        fc.constantFrom("eth0", "eth1", "on", "e1.2"),
        fc.oneof(
          fc.constant(null),
          fc.record({ card: fc.constantFrom("onboard", "znyx"), port: fc.integer({ min: 1, max: 4 }) }),
          fc.record(
            { mac: fc.constant("52:54:00:aa:00:01"), mtu: fc.constant(9000) },
            { requiredKeys: ["mac"] },
          ),
        ),
        { noNullPrototype: true },
      ),
      bonds: fc.dictionary(
        fc.constantFrom("bond0", "bond1"),
        fc.record({
          pairs: fc.constant([["eth0", "eth1"]]),
          options: fc.dictionary(
            fc.constantFrom("miimon", "primary"),
            fc.oneof(
              fc.constant(null),
              fc.nat(1000),
              fc.constantFrom("eth0", "layer3+4", "100"),
              fc.constant(["10.0.0.1", "10.0.0.2"]),
            ),
            { noNullPrototype: true },
          ),
        }),
        { noNullPrototype: true },
      ),
      files: fc.dictionary(
        fc.constantFrom("/etc/motd", "/etc/a b", "/root/.key", "/etc/x:y"),
        fc.record(
          { content: awkwardText, mode: fc.constantFrom("0644", "600"), secret: fc.boolean() },
          { requiredKeys: ["content", "secret"] },
        ),
        { noNullPrototype: true },
      ),
      services: fc.dictionary(fc.constantFrom("ssh.service", "a.timer"), fc.constantFrom("on", "off", null), {
        noNullPrototype: true,
      }),
    },
    { requiredKeys: [] },
  )
  .map((value) => value as Settings);

/** Settings that agree with one another. */
const soundSettings: fc.Arbitrary<Settings> = fc
  .record({
    settings,
    bond: fc.constantFrom(undefined, "active-backup", "balance-rr"),
    miimon: fc.constantFrom(50, 100),
  })
  .map(({ settings: { root, files, services }, bond, miimon }) => ({
    ...(root === undefined ? {} : { root }),
    ...(files === undefined ? {} : { files }),
    ...(services === undefined ? {} : { services }),
    ...(bond === undefined
      ? {}
      : {
          interfaces: { eth0: { card: "onboard", port: 1 }, eth1: { card: "onboard", port: 2 } },
          bonds: {
            bond0: {
              ports: ["eth0", "eth1"],
              mode: bond,

              options: { miimon },
            },
          },
        }),
  }))
  .map((value) => JSON.parse(JSON.stringify(value)) as Settings);

const options = fc
  .uniqueArray(
    fc.constantFrom(
      "ntp-servers=10.0.1.1,10.0.1.2",
      "224=text:lab",
      "225=hex:00ff",
      "default-ttl=64",
      "root-path=/a b: c",
    ),
    { maxLength: 3 },
  )
  .map((texts) =>
    texts
      .map((text) => {
        const read = readOptionText(text);
        if ("error" in read) throw new Error(read.error);
        return { code: read.option.code, value: Uint8Array.from(read.option.value) };
      })
      .sort((one, other) => one.code - other.code),
  );

const inheritedParts = (settings: fc.Arbitrary<Settings>) => ({
  image: fc.option(fc.constantFrom("debian-13", "1.0", "a@1"), { nil: undefined }),
  loader: fc.option(fc.constantFrom("ipxe", "grub" as const), { nil: undefined }),
  kernelArguments: fc.array(
    fc.constantFrom("quiet", "a=1,2", "console=ttyS0,115200n8", "5", "true", "a#b", '"x"'),
    { maxLength: 2 },
  ),
  options,
  settings: fc.option(settings, { nil: undefined }),
});

function present<T extends object>(value: T): T {
  const kept = Object.entries(value).filter(
    ([key, part]) =>
      part !== undefined &&
      !(key === "options" && (part as unknown[]).length === 0) &&
      !(key === "settings" && Object.keys(part as object).length === 0),
  );
  return Object.fromEntries(kept) as T;
}

const groupNames = ["all-nodes", "compute", "gpu", "rack1", "7"];

/** Groups whose parents come before them, so that there is no way back. */
const groupsWith = (settings: fc.Arbitrary<Settings>): fc.Arbitrary<Group[]> =>
  fc.subarray(groupNames).chain((names) =>
    fc.tuple(
      ...names.map((name, at) =>
        fc.record({ ...inheritedParts(settings), parents: fc.subarray(names.slice(0, at)) }).map(
          ({ parents, ...rest }) =>
            present({
              name,
              ...(parents.length === 0 ? {} : { groups: parents }),
              ...rest,
            }) as unknown as Group,
        ),
      ),
    ),
  );

type Kind = { groups: string[] } & Record<string, unknown>;

/**
 * Nodes of a few kinds in a row, numbered through: some count up and some do not, so that writing them has something to fold. Addresses from 10.0.1.11, by number.
 */
function nodesOf(names: readonly string[], settings: fc.Arbitrary<Settings>): fc.Arbitrary<DescribedNode[]> {
  const kind = fc.record({
    ...inheritedParts(settings),
    groups: fc.subarray([...names]),
  }) as fc.Arbitrary<Kind>;
  const node = fc.record({
    kind: fc.nat(2),
    stem: fc.constantFrom("n0", "n0", "n0", "n", "r1n"),
    ports: fc.constantFrom(1, 2, 2, 0),
    apart: fc.constantFrom(0, 0, 0, 0, 3),
    identity: fc.constantFrom("", "", "", "uuid", "client", "relay", "plus"),
    relay: fc.boolean(),
  });
  return fc.tuple(fc.tuple(kind, kind, kind), fc.array(node, { maxLength: 24 })).map(([kinds, specs]) =>
    specs.map((spec, at) => {
      const number = at + 1;
      const port = (index: number) =>
        parseMac(`52:54:0${index}:00:0${spec.apart}:${(number + 8).toString(16).padStart(2, "0")}`);
      return present({
        name: `${spec.stem}${spec.stem === "n0" ? String(number).padStart(2, "0") : number}`,
        macs: Array.from({ length: spec.ports }, (_, index) => port(index)),
        ip: ipv4FromNumber(0x0a_00_01_0a + number),
        ...kinds[spec.kind],
        ...(spec.identity === "uuid"
          ? { uuid: parseUuid(`0a0b0c0d-0000-0000-0000-0000000000${number + 10}`) }
          : {}),
        ...(spec.identity === "client" ? { clientIds: [parseClientId(`text:client-${number}`)] } : {}),
        ...(spec.identity === "relay" ? { relayPort: parseRelayPort(`sw1/ge-0/0/${number}`) } : {}),
        ...(spec.identity === "plus" ? { relayPort: parseRelayPort(`sw${number}/a+`) } : {}),
      }) as unknown as DescribedNode;
    }),
  );
}

function descriptionWith(some: fc.Arbitrary<Settings>): fc.Arbitrary<Description> {
  return groupsWith(some).chain((groups) =>
    nodesOf(
      groups.map((group) => group.name),
      some,
    ).map((nodes) => ({ groups, nodes })),
  );
}

/** A whole inventory whose values are right by themselves. */
export const anyDescription = descriptionWith(settings);

/** One that is accepted where the images `debian-13`, `1.0` and `a@1` are. */
export const soundDescription = descriptionWith(soundSettings);
