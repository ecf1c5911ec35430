import { AppError } from "../../../base/lib/errors.ts";
import type {
  BmcIdentity,
  LocatorResult,
  PowerButton,
  PowerControl,
  PowerReading,
  PowerTarget,
} from "../../../state/model/power.ts";
import type { BmcInventory, BmcPart } from "../../../state/model/responses/bmc.ts";
import { systemId } from "../../../state/model/settings/bmc-address.ts";
import { noResponse, refused } from "../failures.ts";
import { admitAccount } from "./account.ts";
import { BootOverride } from "./boot-override.ts";
import { readRedfishInventory } from "./inventory.ts";
import { setLocator } from "./locator.ts";
import { isBusy, isSuccess, textAt, valueAt } from "./replies.ts";
import { resetAgoMs } from "./reset-time.ts";
import type { RedfishSession } from "./session.ts";
import type { HttpReply } from "./transport.ts";

/** The `ResetType`s of each action, in order of preference. IBM's OpenBMC has no `ForceRestart`. */
const resetTypes = {
  on: ["On", "ForceOn"],
  off: ["ForceOff"],
  shutdown: ["GracefulShutdown"],
  reset: ["ForceRestart", "PowerCycle"],
} as const;

/** The values of `PowerState`, in lower case because some BMCs write `ON`. */
const readings: ReadonlyMap<string, PowerReading> = new Map([
  ["on", "on"],
  ["off", "off"],
  ["poweringon", "powering-on"],
  ["poweringoff", "powering-off"],
  ["paused", "paused"],
]);

const maxPages = 100;

/** Controls the power and the boot device of a Redfish `ComputerSystem`. */
export class RedfishSystem implements PowerControl {
  readonly #target: PowerTarget;
  readonly #session: RedfishSession;
  #path: string | undefined;
  #override: BootOverride | undefined;
  /** The system as it was last read. Powering on then needs only one request to succeed. */
  #system: unknown;

  constructor(target: PowerTarget, session: RedfishSession) {
    this.#target = target;
    this.#session = session;
  }

  async state(): Promise<PowerReading> {
    const wasKnown = readingOf(this.#system) !== "unknown";
    const system = await this.#read();
    if (wasKnown && readingOf(system) === "unknown")
      throw noResponse("the BMC no longer reports a power state");
    this.#system = system;
    return readingOf(system);
  }

  async identity(): Promise<BmcIdentity> {
    this.#system ??= await this.#read();
    return { uuid: textAt(this.#system, "UUID"), serial: textAt(this.#system, "SerialNumber") };
  }

  set(state: "on" | "off"): Promise<void> {
    return this.#reset(state, `power ${state}`);
  }

  press(button: PowerButton): Promise<void> {
    return this.#reset(button, button === "reset" ? "reset the machine" : "shut the machine down");
  }

  async #reset(wanted: keyof typeof resetTypes, what: string): Promise<void> {
    this.#system ??= await this.#read();
    const action = valueAt(this.#system, "Actions", "#ComputerSystem.Reset");
    const path = textAt(action, "target");
    if (path === undefined) throw refused("the BMC offers no action to switch the power");
    const isResumed = wanted === "on" && readingOf(this.#system) === "paused";
    const types = [...(isResumed ? ["Resume"] : []), ...resetTypes[wanted]];
    // The list may be absent, or depend on the present state.
    const allowed = new Set([valueAt(action, "ResetType@Redfish.AllowableValues")].flat());
    const listed = types.filter((type) => allowed.has(type));
    // HPE iLO 4 has only this type for a shutdown. It is never tried after a refusal, because it starts a machine that is off.
    if (wanted === "shutdown" && listed.length === 0 && allowed.has("PushPowerButton"))
      listed.push("PushPowerButton");
    let first: HttpReply | undefined;
    for (const type of listed.length > 0 ? listed : types) {
      const reply = await this.#session.call({ method: "POST", path, body: { ResetType: type } });
      if (isSuccess(reply)) return;
      first ??= reply;
      if (reply.status !== 400 || isBusy(reply)) break;
    }
    if (first !== undefined) throw this.#session.failure(what, first);
  }

  async bootFromNetwork(): Promise<void> {
    this.#override ??= new BootOverride(this.#session, await this.#systemPath(), this.#target.firmware);
    await this.#override.set();
  }

  async willBootFromNetwork(): Promise<boolean> {
    return (await this.#override?.isSet()) ?? false;
  }

  async inventory(parts: readonly BmcPart[]): Promise<BmcInventory> {
    const system = { ...((await this.#read()) as object), "@odata.id": await this.#systemPath() };
    return await readRedfishInventory(parts, this.#target, this.#session, system);
  }

  async locate(isLit: boolean): Promise<LocatorResult> {
    await setLocator(this.#session, await this.#systemPath(), isLit);
    return {};
  }

  admit(user: string): Promise<void> {
    return admitAccount(this.#session, user);
  }

  async resetAgoMs(): Promise<number | undefined> {
    const system = await this.#read();
    return readingOf(system) === "on" ? await resetAgoMs(system, this.#session) : undefined;
  }

  close(): Promise<void> {
    return this.#session.close();
  }

  async #read(): Promise<unknown> {
    return (await this.#session.get(await this.#systemPath())).body;
  }

  async #systemPath(): Promise<string> {
    if (this.#path !== undefined) return this.#path;
    const paths = await this.#listSystems();
    const { system } = this.#target.bmc;
    const [path, other] = paths.filter((each) => system === undefined || systemId(each) === systemId(system));
    if (path !== undefined && other === undefined) return (this.#path = path);
    if (paths.length === 0) throw noResponse("the BMC lists no system");
    const error =
      system === undefined ? "the BMC manages several systems" : `the BMC has no system ${system}`;
    throw new AppError(
      "invalid",
      `${error}; set bmc.system to one of ${paths.slice(0, 20).map(systemId).join(", ")}`,
    );
  }

  /** Reads all pages of the collection. A link back to an earlier page ends it. */
  async #listSystems(): Promise<string[]> {
    const pages = new Set([
      textAt(await this.#session.root(), "Systems", "@odata.id") ?? "/redfish/v1/Systems",
    ]);
    const paths = new Set<string>();
    for (const page of pages) {
      const { body } = await this.#session.get(page);
      for (const member of [valueAt(body, "Members")].flat()) {
        const path = textAt(member, "@odata.id");
        if (path !== undefined) paths.add(path);
      }
      // Early versions of the specification named the link without the prefix.
      const next = textAt(body, "Members@odata.nextLink") ?? textAt(body, "@odata.nextLink");
      if (next !== undefined) pages.add(next);
      if (pages.size > maxPages) throw refused(`the BMC's list of systems has more than ${maxPages} pages`);
    }
    return [...paths];
  }
}

function readingOf(system: unknown): PowerReading {
  return readings.get(textAt(system, "PowerState")?.toLowerCase() ?? "") ?? "unknown";
}
