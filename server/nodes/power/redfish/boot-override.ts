import { isDeepStrictEqual } from "node:util";
import type { AppError } from "../../../base/lib/errors.ts";
import type { PowerTarget } from "../../../state/model/power.ts";
import { needsPowerOff, refused, wrongBootMode } from "../failures.ts";
import { hasMessage, isBusy, isSuccess, reasonOf, textAt, valueAt } from "./replies.ts";
import type { RedfishSession } from "./session.ts";
import type { HttpReply } from "./transport.ts";

type Boot = { device: string | undefined; enabled: string | undefined; mode: string | undefined };

/** Some BMCs show a change only after a moment, so an unchanged value is read this often. */
const readBacks = 3;

/** Requests one network boot of a Redfish system, and checks that the BMC has kept the request. */
export class BootOverride {
  readonly #session: RedfishSession;
  readonly #system: string;
  /** The mode to boot in: that of the firmware if it is known, or else the one that the BMC had. */
  #mode: string | undefined;
  /** The resource that has last accepted a change. */
  #changed: string | undefined;

  constructor(session: RedfishSession, system: string, firmware: PowerTarget["firmware"]) {
    this.#session = session;
    this.#system = system;
    this.#mode = firmware === undefined ? undefined : { bios: "Legacy", uefi: "UEFI" }[firmware];
  }

  async set(): Promise<void> {
    this.#changed = undefined;
    const { body } = await this.#session.get(this.#system);
    const before = bootOf(body);
    this.#mode ??= before.mode;
    const paths = new Set([...(await this.#pendingResource(body)), this.#system]);
    let first: HttpReply | undefined;
    for (const path of paths) {
      const refusal = await this.#setAt(path);
      if (this.#changed === path && (await this.isSet())) return;
      first ??= refusal;
      // AMI firmware may name its resource of pending settings only in the refusal.
      const named = refusal && /FutureState URI ?\((\/[^)]+)\)/.exec(reasonOf(refusal))?.[1];
      if (named !== undefined && paths.size < 3) paths.add(named);
    }
    if (this.#changed === undefined && first !== undefined)
      throw this.#session.failure("set the boot device", first);
    throw await this.#undo(this.#changed ?? this.#system, before);
  }

  /** A BMC may show pending settings in their own resource, or at once in the system. */
  async isSet(): Promise<boolean> {
    for (const path of new Set([this.#changed ?? this.#system, this.#system]))
      if (this.#errorOf(await this.#read(path)) === undefined) return true;
    return false;
  }

  /**
   * Vendors disagree on the fields that must and must not be sent, so the known combinations are tried until the result is
   * right. Returns the first refusal.
   */
  async #setAt(path: string): Promise<HttpReply | undefined> {
    let boot = await this.#read(path);
    const device = { BootSourceOverrideTarget: "Pxe" };
    const once = { ...device, BootSourceOverrideEnabled: "Once" };
    const mode = { BootSourceOverrideMode: this.#mode ?? "UEFI" };
    // The mode is read-only on some BMCs, so it is sent first only if it must change.
    const keepsMode = boot.mode === undefined || boot.mode === this.#mode;
    const attempts = keepsMode
      ? [once, { ...once, ...mode }, device]
      : [{ ...once, ...mode }, mode, once, device];
    let first: HttpReply | undefined;
    for (const fields of attempts) {
      if (fields === device && boot.enabled !== "Once") continue;
      const reply = await this.#patch(path, fields);
      if (isSuccess(reply)) {
        this.#changed = path;
        boot = await this.#readChanged(path, boot);
        if (this.#errorOf(boot) === undefined) break;
        continue;
      }
      const error = this.#session.failure("set the boot device", reply);
      if (hasMessage(reply, /DuringSystemPOST|InvalidOperationForSystemState|ChassisPowerStateOffRequired/))
        throw needsPowerOff(error.message);
      if (isBusy(reply)) throw error;
      first ??= reply;
      if (reply.status !== 400) break;
      // Dell iDRAC 8 applies the fields that it accepts, and still responds with an error for the others.
      const after = await this.#read(path);
      if (isDeepStrictEqual(after, boot)) continue;
      this.#changed = path;
      boot = after;
      if (this.#errorOf(boot) === undefined) break;
    }
    return first;
  }

  #errorOf({ device, enabled, mode }: Boot): AppError | undefined {
    if (device !== "Pxe" || enabled === "Disabled")
      return refused("the BMC accepted the boot device, but has not kept it");
    if (enabled === "Continuous")
      return refused("the BMC would boot from the network every time instead of once");
    if (mode === undefined || this.#mode === undefined || mode === this.#mode) return undefined;
    return wrongBootMode(this.#mode === "UEFI" ? "uefi" : "bios");
  }

  /** Disables an override that is only partly right, so that it does not affect a later boot. Returns what is wrong. */
  async #undo(path: string, before: Boot): Promise<AppError> {
    const boot = await this.#read(path);
    if (boot.enabled !== "Disabled" && !isDeepStrictEqual(boot, before))
      await this.#patch(path, { BootSourceOverrideEnabled: "Disabled" });
    return this.#errorOf(boot) ?? refused("the BMC has not confirmed the boot device");
  }

  /** Some BMCs accept the boot device only in a separate resource of pending settings. */
  async #pendingResource(system: unknown): Promise<string[]> {
    const path = textAt(system, "@Redfish.Settings", "SettingsObject", "@odata.id");
    if (path === undefined) return [];
    const { body } = await this.#session.call({ method: "GET", path });
    return valueAt(body, "Boot", "BootSourceOverrideTarget") === undefined ? [] : [path];
  }

  async #read(path: string): Promise<Boot> {
    return bootOf((await this.#session.get(path)).body);
  }

  async #readChanged(path: string, before: Boot): Promise<Boot> {
    for (let read = 1; ; read += 1) {
      const boot = await this.#read(path);
      if (read === readBacks || !isDeepStrictEqual(boot, before) || this.#errorOf(boot) === undefined)
        return boot;
      await this.#session.pause();
    }
  }

  #patch(path: string, fields: object): Promise<HttpReply> {
    return this.#session.patch(path, { Boot: fields });
  }
}

function bootOf(resource: unknown): Boot {
  return {
    device: textAt(resource, "Boot", "BootSourceOverrideTarget"),
    enabled: textAt(resource, "Boot", "BootSourceOverrideEnabled"),
    mode: textAt(resource, "Boot", "BootSourceOverrideMode"),
  };
}
