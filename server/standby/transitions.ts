// The changes between a single head, a member and a removed member. Each writes the files while `provision serve` is
// between two runs. The membership file is the point of no return, so an interruption leaves one state or the other.
import { rmSync } from "node:fs";
import { stateArea } from "../state/store/head-areas.ts";
import { release } from "../base/os/ownership.ts";
import type { Config } from "../state/config/config.ts";
import { run } from "../base/os/processes.ts";
import { generateIssuer, issueCredentials, publicKeyOf, writeCredentials } from "./certificates.ts";
import { removeEtcdData } from "./machine.ts";
import {
  memberFiles,
  type Membership,
  reservedAddresses,
  type Roster,
  writeMembership,
} from "./membership.ts";
import { newSeatId } from "./seats.ts";
import { markAsSource, removeSourceMarker } from "./source-marker.ts";

/** Returns a roster in which one head creates a new etcd cluster. */
export function foundingRoster(self: Membership["self"], generation: number, takeoverMs: number): Roster {
  const seat = { id: newSeatId(), peers: [self.name], votes: true };
  return { generation, revision: 0, takeoverMs, members: [{ ...self, seat }], invitations: [] };
}

/** Makes a single head the first member. */
export function found(stateDirectory: string, key: string, membership: Membership): void {
  writeCredentials(
    stateDirectory,
    key,
    issueCredentials(generateIssuer(), membership.self, publicKeyOf(key)),
  );
  markAsSource(stateDirectory);
  writeMembership(stateDirectory, membership);
}

/**
 * Makes a head the only member, with its own copy of the database. The authority stays, so that the other members can
 * still ask this head for its roster, and stop when they find themselves missing.
 */
export function continueAlone(stateDirectory: string, membership: Membership): void {
  const { generation, takeoverMs } = membership.roster;
  // A marker without the new roster would replace the state of the old cluster if that returned.
  writeMembership(stateDirectory, {
    ...membership,
    roster: {
      ...foundingRoster(membership.self, generation + 1, takeoverMs),
      heldAddresses: reservedAddresses(membership.roster),
    },
  });
  markAsSource(stateDirectory);
}

/** Makes the last member a single head, which expects its addresses on the interface. */
export async function dissolve(config: Config): Promise<void> {
  const files = memberFiles(config.stateDirectory);
  rmSync(files.membership);
  release(stateArea(files.directory));
  removeSourceMarker(config.stateDirectory);
  for (const address of movingAddresses(config))
    await run(["ip", "address", "replace", address, "dev", config.interface]);
}

/** Deletes what a removed member must not keep. Its database stays, and the membership file keeps it from serving. */
export async function retire(stateDirectory: string, config?: Config): Promise<void> {
  const { authorityKey, dataKey, key } = memberFiles(stateDirectory);
  if (config !== undefined) {
    // The machine's network configuration may still add the address at each boot.
    for (const address of movingAddresses(config))
      await run(["ip", "address", "delete", address, "dev", config.interface]).catch(() => undefined);
  }
  for (const file of [authorityKey, dataKey, key]) rmSync(file, { force: true });
  removeEtcdData(stateDirectory);
}

function movingAddresses({ address, subnet, ipv6 }: Config): string[] {
  return [`${address}/${subnet.bits}`, ...(ipv6 === undefined ? [] : [`${ipv6.address}/64`])];
}
