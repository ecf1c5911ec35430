import { setTimeout as sleep } from "node:timers/promises";
import { bmcAccountName, type BmcNetwork, type BmcTask } from "../../common/tasks.ts";
import type { IpmiLink } from "./ipmi-device.ts";

/** The network function and the number of each command (IPMI 2.0, appendix G). */
const commands = {
  "Set Channel Access": [0x06, 0x40],
  "Get Channel Access": [0x06, 0x41],
  "Get Channel Info": [0x06, 0x42],
  "Set User Access": [0x06, 0x43],
  "Get User Access": [0x06, 0x44],
  "Set User Name": [0x06, 0x45],
  "Get User Name": [0x06, 0x46],
  "Set User Password": [0x06, 0x47],
  "Set User Payload Access": [0x06, 0x4c],
  "Set LAN Configuration": [0x0c, 0x01],
  "Get LAN Configuration": [0x0c, 0x02],
} as const;

/** The LAN configuration parameters (table 23-4). */
const lan = { progress: 0, address: 3, source: 4, mac: 5, netmask: 6, gateway: 12, vlan: 20 } as const;
const progress = { complete: 0, started: 1, commit: 2 } as const;
const staticSource = 1;
const lanMedium = 4;
const administrator = 4;
const alwaysAvailable = 2;

/** The completion codes for a busy BMC, a timeout and a BMC that is starting (table 5-2). */
const busyCodes: ReadonlySet<number> = new Set([0xc0, 0xc3, 0xd2]);
/** OpenBMC sends this code while it restarts its network. Some versions always send it for some commands, which is a refusal. */
const noResponseCode = 0xce;
const busyAttempts = 10;

type Request = [command: keyof typeof commands, ...data: number[]];
type LanValue = readonly [name: keyof typeof lan, bytes: readonly number[]];

/** A refusal of the BMC, as opposed to a lost response. */
class Refusal extends Error {}

/**
 * Gives a BMC the head's account and its address, and returns its MAC address. Every step can be repeated. The address is last, so that
 * a BMC that refuses the account stays where it was. No other account is changed.
 */
export async function setUpBmc(link: IpmiLink, task: BmcTask, pauseMs = 1000): Promise<string | undefined> {
  const bmc = new Bmc(link, pauseMs);
  const channel = await findChannel(bmc, task.channel);
  await setAccount(bmc, channel, task.password);
  if (task.enablesIpmi) await enableIpmi(bmc, channel);
  const mac = await bmc.attempt("Get LAN Configuration", channel, lan.mac, 0, 0);
  await setNetwork(bmc, channel, task);
  return mac?.length === 7 ? mac.toString("hex", 1).replaceAll(/..(?!$)/g, "$&:") : undefined;
}

class Bmc {
  readonly #link: IpmiLink;
  readonly #pauseMs: number;

  constructor(link: IpmiLink, pauseMs: number) {
    this.#link = link;
    this.#pauseMs = pauseMs;
  }

  /** Returns the data of the response. @throws Refusal */
  async send(...[command, ...data]: Request): Promise<Buffer> {
    const [netFunction, number] = commands[command];
    for (let attempt = 1; attempt <= busyAttempts; attempt += 1) {
      const response = await this.#link(netFunction, number, data);
      const code = response[0] ?? 0xff;
      if (code === 0) return response.subarray(1);
      if (!busyCodes.has(code) && (code !== noResponseCode || attempt === busyAttempts))
        throw new Refusal(`the BMC refused ${command} (completion code 0x${code.toString(16)})`);
      await sleep(this.#pauseMs);
    }
    throw new Error(`the BMC stayed busy during ${command}`);
  }

  /** Like `send`, but returns undefined if the BMC refuses. */
  attempt(...request: Request): Promise<Buffer | undefined> {
    return this.send(...request).catch((error: unknown) => {
      if (error instanceof Refusal) return undefined;
      throw error;
    });
  }
}

async function findChannel(bmc: Bmc, wanted: number | undefined): Promise<number> {
  for (const channel of wanted === undefined ? [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11] : [wanted]) {
    const info = await bmc.attempt("Get Channel Info", channel);
    if (((info?.[1] ?? 0) & 0x7f) === lanMedium) return channel;
  }
  throw new Error(
    wanted === undefined ? "the BMC has no LAN channel" : `channel ${wanted} of the BMC is not a LAN channel`,
  );
}

/** Some BMCs enable a user only after it has a name and a password, and allow messages only after it has a privilege level. */
async function setAccount(bmc: Bmc, channel: number, password: string): Promise<void> {
  const user = await claimUser(bmc, channel);
  await bmc.send("Set User Password", user, 2, ...padded(password));
  await bmc.send("Set User Password", user, 1);
  await bmc.attempt("Set User Access", channel, user, administrator, 0);
  // The three bits allow link authentication and IPMI messages, and make the BMC apply both.
  await bmc.send("Set User Access", 0xb0 | channel, user, administrator, 0);
  // This allows the serial console, which not every BMC has.
  await bmc.attempt("Set User Payload Access", channel, user, 2, 0, 0, 0);
}

/** Returns the ID of the head's account. It names a free one if there is none yet. User 1 is always the anonymous user. */
async function claimUser(bmc: Bmc, channel: number): Promise<number> {
  const [count = 0] = await bmc.send("Get User Access", channel, 2);
  const free: number[] = [];
  for (let user = 2; user <= (count & 0x3f); user += 1) {
    const bytes = await bmc.attempt("Get User Name", user);
    const name = bytes?.toString("latin1").replace(/[\0\xff].*/s, "");
    if (name === bmcAccountName) return user;
    // HPE iLO gives unused IDs this name. Other BMCs refuse to read them, so such an ID counts only if it has no access.
    if (name === "" || name === "(Empty User)") free.push(user);
    else if (name === undefined && !(await mayHaveAccess(bmc, channel, user))) free.push(user);
  }
  // An ID with a fixed name refuses another one.
  for (const user of free)
    if ((await bmc.attempt("Set User Name", user, ...padded(bmcAccountName))) !== undefined) return user;
  throw new Error("the BMC has no free account; remove one that is not in use");
}

async function mayHaveAccess(bmc: Bmc, channel: number, user: number): Promise<boolean> {
  const [, status = 0, , access] = (await bmc.attempt("Get User Access", channel, user)) ?? [];
  if (access === undefined) return true;
  const privilege = access & 0x0f;
  return status >> 6 === 1 || (privilege !== 0 && privilege !== 0x0f);
}

/** Many BMCs are delivered with IPMI over LAN turned off. The channel has a stored and an active setting. */
async function enableIpmi(bmc: Bmc, channel: number): Promise<void> {
  for (const copy of [0x40, 0x80]) {
    const [access = 0, limit = 0] = (await bmc.attempt("Get Channel Access", channel, copy)) ?? [];
    if ((access & 7) === alwaysAvailable && (limit & 0x0f) >= administrator) continue;
    // Some BMCs refuse this although the channel is open. The head's login decides.
    await bmc.attempt(
      "Set Channel Access",
      channel,
      copy | (access & 0x38) | alwaysAvailable,
      copy | administrator,
    );
  }
}

async function setNetwork(bmc: Bmc, channel: number, network: BmcNetwork): Promise<void> {
  const read = async (parameter: number): Promise<Buffer | undefined> =>
    (await bmc.attempt("Get LAN Configuration", channel, parameter, 0, 0))?.subarray(1);
  const write = ([name, bytes]: LanValue): Promise<Buffer> =>
    bmc.send("Set LAN Configuration", channel, lan[name], ...bytes).catch((error: unknown) => {
      throw error instanceof Refusal ? new Refusal(`cannot set the ${name}: ${error.message}`) : error;
    });
  const mark = (state: number): Promise<unknown> =>
    bmc.attempt("Set LAN Configuration", channel, lan.progress, state);

  // A run that was interrupted has left its mark. Removing it discards that run's changes, on a BMC that can do so.
  if (((await read(lan.progress))?.[0] ?? 0) !== progress.complete) await mark(progress.complete);
  const changes: [wanted: LanValue, former: Buffer | undefined][] = [];
  for (const value of lanValues(network)) {
    const former = await read(lan[value[0]]);
    // An address from DHCP can be lost when the source changes, so everything after a changed source is written.
    if (changes[0]?.[0][0] === "source" || !isSame(value, former)) changes.push([value, former]);
  }
  if (changes.length === 0) return;
  await mark(progress.started);
  try {
    for (const [value] of changes) await write(value);
    await mark(progress.commit);
  } catch (error) {
    // Not every BMC discards an unfinished change, and half of one would leave it unreachable. The source is restored last.
    for (const [[name], former] of changes.toReversed())
      if (former !== undefined) await write([name, [...former]]).catch(() => undefined);
    throw error;
  } finally {
    await mark(progress.complete);
  }
}

function lanValues({ address, netmask, gateway, vlan }: BmcNetwork): LanValue[] {
  const octets = (text: string): number[] => text.split(".").map(Number);
  const values: LanValue[] = [
    ["source", [staticSource]],
    ["address", octets(address)],
    ["netmask", octets(netmask)],
  ];
  if (gateway !== undefined) values.push(["gateway", octets(gateway)]);
  if (vlan !== undefined) values.push(["vlan", [vlan & 0xff, vlan === 0 ? 0 : 0x80 | (vlan >> 8)]]);
  return values;
}

/** A BMC may keep the ID of a VLAN that is turned off, and one without VLANs cannot read the parameter. */
function isSame([name, bytes]: LanValue, former: Buffer | undefined): boolean {
  if (name === "vlan" && bytes[1] === 0) return ((former?.[1] ?? 0) & 0x80) === 0;
  return former?.equals(Buffer.from(bytes)) === true;
}

/** Names and passwords are sent as 16 bytes. Some BMCs do not support passwords of 20. */
function padded(text: string): Buffer {
  return Buffer.concat([Buffer.from(text)], 16);
}
