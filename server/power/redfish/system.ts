import { AppError } from "../../lib/errors.ts";
import type { PowerControl, PowerState, PowerTarget } from "../../model/power.ts";
import { failure, isSuccess, textAt, valueAt } from "./replies.ts";
import { busyRetries, type RedfishSession } from "./session.ts";
import type { HttpReply } from "./transport.ts";

/** The `ResetType`s that reach each state, in order of preference. */
const resetTypes = { on: ["On", "ForceOn"], off: ["ForceOff"] } as const;

/** Controls the power and the boot device of a Redfish `ComputerSystem`. */
export class RedfishSystem implements PowerControl {
  readonly #target: PowerTarget;
  readonly #session: RedfishSession;
  #path: string | undefined;

  constructor(target: PowerTarget, session: RedfishSession) {
    this.#target = target;
    this.#session = session;
  }

  async state(): Promise<PowerState> {
    const state = textAt((await this.#read()).body, "PowerState");
    // A machine that is powering off is still on, and one that is powering on needs no further request.
    if (state === "On" || state === "PoweringOn" || state === "PoweringOff" || state === "Paused")
      return "on";
    return state === "Off" ? "off" : "unknown";
  }

  async set(state: "on" | "off"): Promise<void> {
    const action = valueAt((await this.#read()).body, "Actions", "#ComputerSystem.Reset");
    const path = textAt(action, "target");
    if (path === undefined) throw new AppError("unavailable", "the BMC offers no action to switch the power");
    const allowed = new Set([valueAt(action, "ResetType@Redfish.AllowableValues")].flat());
    const type = resetTypes[state].find((each) => allowed.has(each)) ?? resetTypes[state][0];
    for (let retry = 0; ; retry += 1) {
      const reply = await this.#session.call({ method: "POST", path, body: { ResetType: type } });
      if (isSuccess(reply)) return;
      // Some BMCs refuse the state that the machine is already in, and some refuse `On` just after `ForceOff`.
      if ([400, 409].includes(reply.status) && (await this.state()) === state) return;
      if (reply.status !== 409 || retry === busyRetries) throw failure(`power ${state}`, reply);
      await this.#session.pause();
    }
  }

  /** Vendors disagree on the fields that must and must not be sent, so the known combinations are tried in turn. */
  async bootFromNetwork(): Promise<void> {
    const path = await this.#bootResource();
    const device = { BootSourceOverrideTarget: "Pxe" };
    const once = { ...device, BootSourceOverrideEnabled: "Once" };
    const boot = valueAt((await this.#session.get(path)).body, "Boot");
    const mode = textAt(boot, "BootSourceOverrideMode") ?? (this.#target.isUefi ? "UEFI" : "Legacy");
    const alternatives = [
      ...(textAt(boot, "BootSourceOverrideEnabled") === "Once" ? [device] : []),
      { ...once, BootSourceOverrideMode: mode },
    ];
    const first = await this.#patch(path, { Boot: once });
    if (isSuccess(first)) return;
    for (const fields of first.status === 400 ? alternatives : [])
      if (isSuccess(await this.#patch(path, { Boot: fields }))) return;
    throw failure("set the boot device", first);
  }

  close(): Promise<void> {
    return this.#session.close();
  }

  async #read(): Promise<HttpReply> {
    this.#path ??= await this.#find();
    return this.#session.get(this.#path);
  }

  async #find(): Promise<string> {
    const collection = textAt(await this.#session.root(), "Systems", "@odata.id") ?? "/redfish/v1/Systems";
    const members = [valueAt((await this.#session.get(collection)).body, "Members")].flat();
    const paths = members.flatMap((member) => textAt(member, "@odata.id") ?? []);
    const idOf = (path: string): string => path.replace(/\/$/, "").split("/").at(-1) ?? "";
    const { system } = this.#target.bmc;
    const [path, other] = paths.filter((each) => system === undefined || idOf(each) === system);
    if (path !== undefined && other === undefined) return path;
    if (paths.length === 0) throw new AppError("unavailable", "the BMC lists no system");
    const problem =
      system === undefined ? "the BMC manages several systems" : `the BMC has no system ${system}`;
    throw new AppError(
      "invalid",
      `${problem}; set bmc.system to one of ${paths.slice(0, 20).map(idOf).join(", ")}`,
    );
  }

  /** Some BMCs accept the boot device only in a separate resource of pending settings. */
  async #bootResource(): Promise<string> {
    const pending = textAt((await this.#read()).body, "@Redfish.Settings", "SettingsObject", "@odata.id");
    const settings =
      pending === undefined ? undefined : await this.#session.call({ method: "GET", path: pending });
    const hasBoot = valueAt(settings?.body, "Boot", "BootSourceOverrideTarget") !== undefined;
    return (hasBoot ? pending : this.#path) ?? "";
  }

  /** Some BMCs refuse their own ETag. Tries each form that one is known to want, and at last no condition at all. */
  async #patch(path: string, body: object): Promise<HttpReply> {
    const current = await this.#session.get(path);
    const tag = current.headers.etag ?? textAt(current.body, "@odata.etag") ?? "";
    const uncompressed = tag.replace(/-gzip("?)$/, "$1");
    const strong = uncompressed.replace(/^W\//, "");
    const forms = tag === "" ? [] : new Set([tag, uncompressed, strong, strong.replaceAll('"', "")]);
    const patch = (condition?: string): Promise<HttpReply> =>
      this.#session.call({
        method: "PATCH",
        path,
        body,
        headers: condition === undefined ? {} : { "If-Match": condition },
      });
    for (const condition of [...forms, undefined]) {
      const reply = await patch(condition);
      if (reply.status !== 412 && reply.status !== 428) return reply;
    }
    return patch("*");
  }
}
