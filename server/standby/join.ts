// The joining machine's side of `provision head join`.
import { once } from "node:events";
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { dirname } from "node:path";
import { connect, type TLSSocket } from "node:tls";
import { claimNewState, stateArea } from "../state/store/head-areas.ts";
import { foreignFilesIn, refuseForeignFiles } from "../base/os/ownership.ts";
import type { Config } from "../state/config/config.ts";
import { markInitialized, parseConfig } from "../state/config/load.ts";
import { readMachineNetwork } from "../state/config/machine.ts";
import { witnessConfigText } from "../state/config/witness.ts";
import { AppError, messageOf } from "../base/lib/errors.ts";
import type { Ipv4 } from "../base/lib/ipv4.ts";
import { readIfExists, replaceFile } from "../base/os/files.ts";
import { provisionVersion } from "../paths.ts";
import { databaseFile } from "../state/store/state-files.ts";
import type { JoinRequest, JoinResponse } from "./admission.ts";
import { generateMemberKey, publicKeyOf, writeCredentials } from "./certificates.ts";
import { jsonRequest, peerIdOf, readResult, send } from "./channel.ts";
import { etcdVersion } from "./etcd-program.ts";
import { etcdSpaceBytes } from "./describe-pair.ts";
import type { Invitation } from "./invitation.ts";
import { memberFiles, memberPorts, type Membership, writeMembership } from "./membership.ts";
import { checkPairOwnsServer } from "../netboot/nfs/standby.ts";
import { checkPorts, checkSpace, machineName, usedBytes } from "./preflight.ts";
import { removeSourceMarker } from "./source-marker.ts";
import { retire } from "./transitions.ts";

export type JoinOptions = {
  invitation: Invitation;
  configFile: string;
  name: string | undefined;
  /** The default is the address from which this machine reaches the head. */
  address: Ipv4 | undefined;
  /** The defaults are the inviting head's paths. */
  stateDirectory: string | undefined;
  imageStore: string | undefined;
  socket: string | undefined;
  searchPath: string;
};

export type JoinPlan = {
  name: string;
  address: Ipv4;
  stateDirectory: string;
  /** Uses the invitation and writes this machine's files. etcd must be installed. */
  commit: () => Promise<Membership>;
};

const defaultStateDirectory = "/var/lib/provision";
const timeoutMs = 60_000;

/** Checks that this machine can join, and changes nothing. @throws AppError */
export async function planJoin(options: JoinOptions): Promise<JoinPlan> {
  const { invitation, configFile, name = machineName(), searchPath } = options;
  await checkPorts();
  const probe = await connectToHead(invitation, options.address);
  const address = probe.localAddress as Ipv4;
  probe.destroy();
  const ask = async (key: string, commit: boolean): Promise<JoinResponse> => {
    const { secret, role } = invitation;
    const socket = await connectToHead(invitation, address);
    const request: JoinRequest = {
      secret,
      role,
      name,
      address,
      publicKey: publicKeyOf(key),
      version: provisionVersion,
      nowMs: Date.now(),
      commit,
    };
    const peer = { name: "the head", address: invitation.address };
    return readResult(
      await send(peer, { createConnection: () => socket }, jsonRequest("/join", request, timeoutMs)),
    );
  };
  // This is beside the configuration, because only the head's response gives the state directory.
  const pendingKeyFile = `${configFile}.joining`;
  const key = readIfExists(pendingKeyFile) ?? generateMemberKey();
  const offer = await ask(key, false);
  const head = offer.site && (await adaptSite(offer.site, address, options));
  const stateDirectory = head?.config.stateDirectory ?? options.stateDirectory ?? defaultStateDirectory;
  checkSpace(stateDirectory, etcdSpaceBytes, "etcd");
  if (head !== undefined) await checkPairOwnsServer(head.config, searchPath, { isServing: false });

  const commit = async (): Promise<Membership> => {
    const own = await etcdVersion(searchPath);
    if (own !== offer.etcdVersion)
      throw new AppError("conflict", `this machine has etcd ${own}, but the head has ${offer.etcdVersion}`, {
        hint: "use the same Debian release on all members",
      });
    mkdirSync(dirname(configFile), { recursive: true });
    claimNewState(stateDirectory, 0o755);
    refuseForeignFiles(foreignFilesIn(stateArea(memberFiles(stateDirectory).directory)));
    // With the same key, a join that is interrupted from here on can be repeated.
    replaceFile(pendingKeyFile, key, { mode: 0o600 });
    const { granted } = await ask(key, true);
    if (granted === undefined) throw new AppError("internal", "the head has sent no certificate");
    await clearEarlierState(stateDirectory);
    writeCredentials(stateDirectory, key, granted.credentials);
    writeMembership(stateDirectory, granted.membership);
    // The configuration is last, because without the membership it would start a second cluster on the same network.
    if (head !== undefined) {
      mkdirSync(head.config.imageStore, { recursive: true });
      markInitialized(configFile);
    }
    replaceFile(configFile, head?.text ?? witnessConfigText(stateDirectory));
    rmSync(pendingKeyFile);
    return granted.membership;
  };
  return { name, address, stateDirectory, commit };
}

/** Returns a connection on which the other side has proved that it has the key that the invitation names. */
async function connectToHead(
  { address, headId }: Invitation,
  localAddress: Ipv4 | undefined,
): Promise<TLSSocket> {
  const place = { host: address, port: memberPorts.channel, ...(localAddress && { localAddress }) };
  const socket = connect({ ...place, rejectUnauthorized: false, minVersion: "TLSv1.3" });
  try {
    await once(socket, "secureConnect", { signal: AbortSignal.timeout(10_000) });
  } catch (cause) {
    socket.destroy();
    const reason = (cause as Error).name === "AbortError" ? "no response" : messageOf(cause);
    throw new AppError(
      "unavailable",
      `cannot reach the head at ${address}:${memberPorts.channel}: ${reason}`,
      {
        hint: "check that the head is running, that this machine has an address in its subnet, and the firewall",
        cause,
      },
    );
  }
  if (peerIdOf(socket) === headId) return socket;
  socket.destroy();
  throw new AppError(
    "forbidden",
    `the machine at ${address} is not the head that has issued the invitation`,
    {
      hint: "run provision head invite on the active head for a new one",
    },
  );
}

/** Returns the head's configuration with this machine's interface and paths. @throws AppError if it does not suit this machine */
async function adaptSite(
  { configuration, imageBytes }: NonNullable<JoinResponse["site"]>,
  address: Ipv4,
  { configFile, stateDirectory, imageStore, socket }: JoinOptions,
): Promise<{ text: string; config: Config }> {
  const own = Object.entries(readMachineNetwork().interfaces)
    .flatMap(([name, addresses]) => addresses.map((each) => ({ name, ...each })))
    .find((each) => each.address === address);
  let text = configuration;
  for (const [key, value] of Object.entries({ interface: own?.name, stateDirectory, imageStore, socket })) {
    if (value === undefined) continue;
    const [pattern, line] = [new RegExp(`^${key}:.*$`, "m"), `${key}: ${JSON.stringify(value)}`];
    text = pattern.test(text) ? text.replace(pattern, () => line) : `${text.trimEnd()}\n${line}\n`;
  }
  const config = parseConfig(text, configFile);
  if (own?.cidr !== `${address}/${config.subnet.bits}`)
    throw new AppError(
      "invalid",
      `${own?.name} has the address ${own?.cidr}, but the nodes' subnet is a /${config.subnet.bits}`,
      {
        hint: "correct this machine's network configuration",
      },
    );
  const missingBytes = imageBytes - (await usedBytes(config.imageStore));
  // The copy of an image leaves this reserve, because etcd may be on the same disk.
  if (missingBytes > 0)
    checkSpace(config.imageStore, missingBytes + etcdSpaceBytes, "the images and a reserve");
  return { text, config };
}

/** An earlier database must never be taken for the cluster's. It is kept, because after `force` it may have lost changes. */
async function clearEarlierState(stateDirectory: string): Promise<void> {
  const database = databaseFile(stateDirectory);
  const kept = `${database}.before-join-${Date.now()}`;
  for (const suffix of ["", "-wal", "-shm"]) {
    if (existsSync(database + suffix)) renameSync(database + suffix, kept + suffix);
  }
  removeSourceMarker(stateDirectory);
  if (existsSync(memberFiles(stateDirectory).directory)) await retire(stateDirectory);
}
