import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { ResultPromise } from "execa";
import {
  generateIssuer,
  generateMemberKey,
  issueCredentials,
  memberIdOf,
  publicKeyOf,
  writeCredentials,
} from "../../../server/standby/certificates.ts";
import { etcdProgram } from "../../../server/standby/etcd-program.ts";
import { defaultTakeoverMs, type Membership, writeMembership } from "../../../server/standby/membership.ts";
import type { Ipv4 } from "../../../server/base/lib/ipv4.ts";
import { type ClientOptions, createRack, type Rack, type RackHost } from "../network/netns.ts";
import { temporaryDirectory } from "../general/temporary.ts";

/** The machines of a pair. The moving address is 10.77.0.1. */
export const pairMachines = [
  { name: "head1", role: "head", address: "10.77.0.2" as Ipv4 },
  { name: "head2", role: "head", address: "10.77.0.3" as Ipv4 },
  { name: "witness", role: "witness", address: "10.77.0.4" as Ipv4 },
] as const;

export type EtcdMember = {
  host: RackHost;
  /** Contains the state directory, and has room for a configuration. */
  directory: string;
  stateDirectory: string;
  membership: Membership;
  /** Starts this member's etcd without `provision serve`. The rack ends it. */
  startEtcd: () => Promise<{ process: ResultPromise }>;
  /** Connects or disconnects the machine's cable at the switch. */
  setLink: (state: "up" | "down") => Promise<void>;
};

type Options = { count?: 1 | 3; takeoverMs?: number; clients?: readonly (string | ClientOptions)[] };

/**
 * Creates members that have already joined, each in a namespace with the interface `eth0`. `rack.head` is only the switch,
 * with the address 10.77.0.254. Nothing runs yet, and everything is removed after the test.
 */
export async function createMembers(
  t: TestContext,
  { count = 3, takeoverMs = defaultTakeoverMs, clients = [] }: Options = {},
): Promise<{ rack: Rack; members: EtcdMember[] }> {
  const machines = pairMachines.slice(0, count).map((machine) => {
    const key = generateMemberKey();
    return { key, self: { ...machine, id: memberIdOf(publicKeyOf(key)) } };
  });
  const rack = await createRack({
    networks: [{ name: "br0", address: "10.77.0.254/24" }],
    clients: [
      ...machines.map(({ self }) => ({ name: self.name, address: `${self.address}/24` })),
      ...clients,
    ],
  });
  t.after(() => rack.dispose());
  const root = temporaryDirectory(t);
  const issuer = generateIssuer();
  const seat = { id: "0", peers: machines.map(({ self }) => self.name), votes: true };
  const entries = machines.map(({ self }) => ({ ...self, seat }));
  const roster = { generation: 0, revision: 0, takeoverMs, members: entries, invitations: [] };
  const members = machines.map(({ key, self }, index): EtcdMember => {
    const host = rack.client(self.name);
    const directory = join(root, self.name);
    const stateDirectory = join(directory, "state");
    const membership = { cluster: "test", self, roster };
    mkdirSync(stateDirectory, { recursive: true });
    writeCredentials(stateDirectory, key, issueCredentials(issuer, self, publicKeyOf(key)));
    writeMembership(stateDirectory, membership);
    return {
      host,
      directory,
      stateDirectory,
      membership,
      startEtcd: async () => {
        const { file, args } = await etcdProgram(stateDirectory, process.env["PATH"] ?? "").command(
          membership,
        );
        return { process: rack.spawn(host, [file, ...args], { stdio: "ignore" }) };
      },
      setLink: async (state) =>
        void (await rack.exec(rack.head, ["ip", "link", "set", `br0p${index}`, state])),
    };
  });
  return { rack, members };
}
