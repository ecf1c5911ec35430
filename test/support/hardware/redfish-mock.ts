/** A Redfish service (DMTF DSP0266) on loopback, with switches for the ways in which real BMCs deviate. */
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { gzipSync } from "node:zlib";
import type { BmcRecording } from "../../../server/nodes/power/recording.ts";
import { RedfishResources } from "./redfish-resources.ts";

export const quirks = {
  "strong-etag": "refuses its own weak ETag",
  "unquoted-etag": "wants the ETag without quotes",
  "no-if-match": "refuses any If-Match",
  "any-etag": "accepts only If-Match: *",
  "no-etag": "has no ETag and refuses an empty one",
  "gzip-etag": "changes the ETag when it compresses",
  "no-identity": "refuses Accept-Encoding: identity, and compresses",
  "two-boot-fields": "refuses more than two boot fields",
  "all-boot-fields": "wants the boot mode too",
  "always-enabled": "needs BootSourceOverrideEnabled every time",
  "unchanged-enabled": "refuses an unchanged BootSourceOverrideEnabled",
  "settings-resource": "takes the boot device only in @Redfish.Settings",
  "busy-sys518": "is busy with SYS518",
  "busy-state": "is busy with InvalidOperationForSystemState, in a message that is not a list",
  "conflict-after-off": "refuses On just after ForceOff",
  "already-there": "refuses a state that the machine has just reached",
  "no-allowed-values": "does not list the reset types",
  "slow-power": "reports the new state late",
  tasks: "responds with a task",
  "no-sessions": "has no sessions",
  "expiring-session": "expires the session once",
  "weak-server": "fails on reused and parallel connections",
  "two-systems": "manages two systems",
  "resets-mode": "falls back to legacy boot unless the request names the mode",
  "read-only-mode": "refuses any request that names the boot mode",
  "applies-and-refuses": "applies the boot device, but responds with an error",
  "in-post": "refuses a boot device during the self-test",
  "forgets-when-off": "forgets the boot device when the power is cut",
  "late-boot-device": "shows a new boot device late",
  "unlisted-settings": "names its resource of pending settings only in a refusal",
  "useless-settings": "lists the boot device in @Redfish.Settings, but takes it only in the system",
  "root-needs-login": "wants a login for the service root",
  "root-needs-session": "wants a session for the service root",
  "no-free-session": "has no free session",
  paged: "lists the system on a second page, which links to itself",
  "force-on": "knows only ForceOn, and does not list the reset types",
  "ignores-on": "accepts the first On after ForceOff and does nothing",
  "task-resource": "links to a task instead of its monitor",
  "deleted-task": "deletes the monitor of a task at once",
  "upper-case": "reports the state in upper case",
} as const;

/** Deviations with which a cycle into one network boot is not possible. */
type Defect = "hangs" | "forgets" | "continuous" | "stuck-mode";

export type Quirk = keyof typeof quirks | Defect;

/** A response in place of the usual one. `reset` closes the connection, and `hang` never responds. */
export type Fault = Reply | "reset" | "hang";

type Reply = { status: number; body?: object; headers?: Record<string, string> };
type Fields = { UserName?: string; Password?: string; ResetType?: string; Boot?: Record<string, string> };

const system = "/redfish/v1/Systems/1";
const chassis = "/redfish/v1/Chassis/1";
const reset = `${system}/Actions/ComputerSystem.Reset`;
const sessions = "/redfish/v1/SessionService/Sessions";
const link = (path: string) => ({ "@odata.id": path });

export function refusal(status: number, id: string, isList = true): Reply {
  const message = { MessageId: id, Message: `Refused: ${id}` };
  const details = { "@Message.ExtendedInfo": isList ? [message] : message };
  return {
    status,
    body: { error: { code: "Base.1.0.GeneralError", message: "See the details.", ...details } },
  };
}

/** Returns a PEM file with a new key and a self-signed certificate. */
export function selfSigned(key = "ec -pkeyopt ec_paramgen_curve:P-256"): string {
  const words = `req -x509 -newkey ${key} -nodes -subj /CN=bmc -keyout -`;
  return execFileSync("openssl", words.split(" "), { encoding: "utf8", stdio: "pipe" });
}

let firstCertificate: string | undefined;

export class RedfishMock {
  static readonly password = "pa55 'w0rd\"";
  port = 0;
  power = "On";
  /** The identifiers of the system. */
  identity: { UUID?: unknown; SerialNumber?: unknown } = {};
  boot: Record<string, string> = {
    BootSourceOverrideTarget: "None",
    BootSourceOverrideEnabled: "Disabled",
    BootSourceOverrideMode: "UEFI",
  };
  /** Each change of the power, with the device that the machine boots from. */
  readonly switches: string[] = [];
  /** The boot mode of the latest start. */
  bootedMode: string | undefined;
  /** The reset types that it lists and accepts. */
  resetTypes = ["On", "ForceOff", "GracefulShutdown", "ForceRestart", "Resume"];
  /** The properties of the locator LED, by the path of the resource that has them. */
  leds: Record<string, Record<string, unknown>> = { [system]: { IndicatorLED: "Off" } };
  /** The values that it accepts for those properties. */
  ledValues: unknown[] = [true, false, "Blinking", "Lit", "Off"];
  /** The number of systems in its chassis. */
  systemsInChassis = 1;
  readonly resources = new RedfishResources();
  /** If set, it serves these answers instead of its own resources. Only the login remains its own. */
  recording: BmcRecording | undefined;
  readonly tokens = new Set<string>();
  readonly requests: string[] = [];
  readonly server = createServer();
  /** Runs before each request, such as `POST /redfish/v1/…`, and may replace the response. */
  intercept: (route: string, fields: Fields) => Fault | undefined = () => undefined;
  readonly #quirk: Quirk | undefined;
  readonly #counts = new Map<string, number>();
  readonly #sockets = new WeakSet<object>();
  #active = 0;
  #pending: (() => void) | undefined;

  constructor(quirk?: Quirk) {
    this.#quirk = quirk;
    if (quirk === "unchanged-enabled" || quirk === "always-enabled")
      this.boot["BootSourceOverrideEnabled"] = "Once";
  }

  useCertificate(pem: string): void {
    this.server.setSecureContext({ key: pem, cert: pem });
  }

  async listen(t: TestContext, host = "127.0.0.1"): Promise<this> {
    this.useCertificate((firstCertificate ??= selfSigned()));
    this.server.on("request", (request: IncomingMessage, response) => {
      if (this.#quirk === "hangs") return;
      this.#active += 1;
      void text(request).then((sent) => {
        const fields = sent === "" ? {} : (JSON.parse(sent) as Fields);
        const route = `${request.method} ${request.url?.replace(/\/$/, "")}`;
        this.requests.push(route);
        const reply = this.intercept(route, fields) ?? this.#respond(route, request, fields);
        if (typeof reply === "string") return reply === "reset" ? response.destroy() : response;
        const { status, body, headers } = reply;
        const json = body === undefined ? "" : JSON.stringify(body);
        const compresses = this.#compresses(request) && json !== "";
        const encoding = compresses ? { "Content-Encoding": "gzip" } : {};
        this.#active -= 1;
        response.writeHead(status, { "Content-Type": "application/json", ...encoding, ...headers });
        return response.end(compresses ? gzipSync(json) : json);
      });
    });
    await once(this.server.listen(0, host), "listening");
    this.port = (this.server.address() as AddressInfo).port;
    t.after(() => this.server.close().closeAllConnections());
    return this;
  }

  #compresses({ headers }: IncomingMessage): boolean {
    const hasQuirk = this.#quirk === "gzip-etag" || this.#quirk === "no-identity";
    return hasQuirk && headers["accept-encoding"] !== "identity";
  }

  /** Returns true the first `times` times that a quirk could show. */
  #shows(quirk: Quirk, times: number): boolean {
    if (this.#quirk !== quirk) return false;
    this.#counts.set(quirk, (this.#counts.get(quirk) ?? 0) + 1);
    return (this.#counts.get(quirk) ?? 0) <= times;
  }

  #respond(route: string, request: IncomingMessage, fields: Fields): Reply {
    const { headers, socket } = request;
    if (this.#quirk === "weak-server" && (this.#active > 1 || this.#sockets.has(socket)))
      return { status: 500 };
    this.#sockets.add(socket);
    if (this.#quirk === "no-identity" && headers["accept-encoding"] === "identity") return { status: 406 };
    if (route === "GET /redfish") return { status: 200, body: { v1: "/redfish/v1/" } };
    const isRootOpen = this.#quirk?.startsWith("root-needs") !== true;
    if (route === "GET /redfish/v1" && isRootOpen) return { status: 200, body: this.#root() };
    if (route === `POST ${sessions}`) return this.#logIn(fields);
    const token = String(headers["x-auth-token"]);
    if (route === `POST ${reset}` && this.#shows("expiring-session", 1)) this.tokens.clear();
    const basic = `Basic ${Buffer.from(`admin:${RedfishMock.password}`).toString("base64")}`;
    if (!this.tokens.has(token) && (headers.authorization !== basic || this.#quirk === "root-needs-session"))
      return refusal(401, "Base.1.0.NoValidSession");
    if (route === "GET /redfish/v1") return { status: 200, body: this.#root() };
    if (route === `DELETE ${sessions}/${token}`) return { status: this.tokens.delete(token) ? 204 : 404 };
    return this.recording === undefined ? this.#resource(route, request, fields) : this.#recorded(route);
  }

  /** Like most BMCs, it ignores the case of a path. */
  #recorded(route: string): Reply {
    const { status, ...bodies } = this.recording ?? {};
    const path = Object.keys(bodies).find((each) => `GET ${each}`.toLowerCase() === route.toLowerCase());
    if (path === undefined) return refusal(404, "Base.1.0.ResourceMissingAtURI");
    return { status: status?.[path] ?? 200, body: bodies[path] as object };
  }

  #root(): object {
    if (this.recording !== undefined)
      return { ...this.#recorded("GET /redfish/v1").body, Links: { Sessions: link(sessions) } };
    return {
      ...link("/redfish/v1/"),
      Id: "RootService",
      RedfishVersion: "1.6.0",
      Systems: link("/redfish/v1/Systems"),
      ...this.resources.rootLinks(),
      ...(this.#quirk === "no-sessions" ? {} : { Links: { Sessions: link(sessions) } }),
    };
  }

  #logIn({ UserName, Password }: Fields): Reply {
    if (UserName !== "admin" || Password !== RedfishMock.password)
      return refusal(401, "Base.1.0.InsufficientPrivilege");
    if (this.tokens.size >= 2 || this.#quirk === "no-free-session")
      return refusal(503, "Base.1.0.SessionLimitExceeded");
    const token = randomUUID();
    this.tokens.add(token);
    const path = `${sessions}/${token}`;
    const headers = { "X-Auth-Token": token, Location: `https://127.0.0.1:${this.port}${path}` };
    return { status: 201, headers, body: { ...link(path), Id: token } };
  }

  #resource(route: string, request: IncomingMessage, fields: Fields): Reply {
    const bootPath = this.#quirk?.includes("settings") === true ? `${system}/Settings` : system;
    if (this.#quirk === "paged" && route.startsWith("GET /redfish/v1/Systems") && !route.includes(system)) {
      const page = { Members: [link(route.endsWith("?$skip=1") ? system : "/redfish/v1/Systems/0")] };
      return { status: 200, body: { ...page, "Members@odata.nextLink": "/redfish/v1/Systems?$skip=1" } };
    }
    if (route === "GET /redfish/v1/Systems") {
      const paths = [...(this.#quirk === "two-systems" ? ["/redfish/v1/Systems/0"] : []), system];
      const members = { Members: paths.map(link), "Members@odata.count": paths.length };
      return { status: 200, body: { ...link("/redfish/v1/Systems"), Name: "Systems", ...members } };
    }
    if (route === `GET ${system}` || route === `GET ${bootPath}`) {
      const suffix = this.#compresses(request) ? "-gzip" : "";
      const headers: Record<string, string> = this.#quirk === "no-etag" ? {} : { ETag: `W/"7${suffix}"` };
      const reply = { status: 200, headers, body: this.#system(bootPath) };
      if (this.#quirk === "slow-power" || this.#quirk === "late-boot-device") this.#finish();
      return reply;
    }
    if (route.startsWith("PATCH ") && fields.Boot === undefined)
      return this.#patchLed(route.slice("PATCH ".length), fields);
    if (route === `GET ${chassis}` && chassis in this.leds) {
      const systems = Array.from({ length: this.systemsInChassis }, (_, at) =>
        link(`/redfish/v1/Systems/${at + 1}`),
      );
      return {
        status: 200,
        body: { ...link(chassis), ...this.leds[chassis], Links: { ComputerSystems: systems } },
      };
    }
    if (route === `PATCH ${system}` && this.#quirk === "unlisted-settings") {
      const text = `Support of this Operation for Boot Properties is moved to FutureState URI(${bootPath})`;
      return { status: 400, body: { error: { "@Message.ExtendedInfo": [{ Message: text }] } } };
    }
    if (route === `PATCH ${this.#quirk === "useless-settings" ? system : bootPath}`)
      return this.#patch(request.headers["if-match"], fields.Boot ?? {});
    if (route === `POST ${reset}`) return this.#reset(fields.ResetType);
    const body = this.resources.get(route);
    if (body !== undefined) return { status: 200, body };
    if (route !== "GET /redfish/v1/TaskMonitors/1") return refusal(404, "Base.1.0.ResourceMissingAtURI");
    if (this.#shows("tasks", 2)) return { status: 202 };
    if (this.#shows("task-resource", 2)) return { status: 200, body: { TaskState: "Running" } };
    this.#finish();
    if (this.#quirk === "deleted-task") return refusal(404, "Base.1.0.ResourceMissingAtURI");
    return { status: 204 };
  }

  #system(bootPath: string): object {
    const allowed = { "ResetType@Redfish.AllowableValues": this.resetTypes };
    return {
      ...link(system),
      Id: "1",
      Name: "System",
      ...this.identity,
      ...this.resources.systemLinks(),
      ...this.leds[system],
      ...(chassis in this.leds && { Links: { Chassis: [link(chassis)] } }),
      PowerState: this.#quirk === "upper-case" ? this.power.toUpperCase() : this.power,
      Boot: { ...this.boot, "BootSourceOverrideTarget@Redfish.AllowableValues": ["None", "Pxe", "Hdd"] },
      Actions: {
        "#ComputerSystem.Reset": {
          target: reset,
          ...(this.#quirk === "no-allowed-values" || this.#quirk === "force-on" ? {} : allowed),
        },
      },
      ...(bootPath === system || this.#quirk === "unlisted-settings"
        ? {}
        : { "@Redfish.Settings": { SettingsObject: link(bootPath) } }),
    };
  }

  #patchLed(path: string, fields: object): Reply {
    const led = this.leds[path];
    if (led === undefined) return refusal(404, "Base.1.0.ResourceMissingAtURI");
    for (const [name, value] of Object.entries(fields)) {
      if (!(name in led)) return refusal(400, "Base.1.0.PropertyUnknown");
      if (!this.ledValues.includes(value)) return refusal(400, "Base.1.0.PropertyValueNotInList");
    }
    Object.assign(led, fields);
    return { status: 204 };
  }

  #patch(condition: string | undefined, boot: Record<string, string>): Reply {
    const conditions: Partial<Record<Quirk, (string | undefined)[]>> = {
      "strong-etag": ['"7"'],
      "unquoted-etag": ["7"],
      "no-if-match": [undefined],
      "no-etag": [undefined],
      "any-etag": ["*"],
    };
    const accepted = (this.#quirk === undefined ? undefined : conditions[this.#quirk]) ?? ['W/"7"'];
    if (!accepted.includes(condition))
      return refusal(condition === undefined ? 428 : 412, "Base.1.0.PreconditionFailed");
    const enabled = boot["BootSourceOverrideEnabled"];
    const count = Object.keys(boot).length;
    const refusedBy: Partial<Record<Quirk, boolean>> = {
      "two-boot-fields": count > 2,
      "all-boot-fields": count < 3,
      "read-only-mode": "BootSourceOverrideMode" in boot,
      "unchanged-enabled": enabled === this.boot["BootSourceOverrideEnabled"],
    };
    if (this.#quirk !== undefined && refusedBy[this.#quirk] === true)
      return refusal(400, "Base.1.0.PropertyValueError");
    if (this.#quirk === "in-post" && this.power === "On")
      return refusal(400, "iLO.2.37.UnableToModifyDuringSystemPOST");
    const defaults: Partial<Record<Quirk, object>> = {
      "always-enabled": { BootSourceOverrideEnabled: "Disabled" },
      "resets-mode": { BootSourceOverrideMode: "Legacy" },
    };
    const overrides: Partial<Record<Quirk, object>> = {
      forgets: { BootSourceOverrideEnabled: "Disabled" },
      continuous: enabled === "Once" ? { BootSourceOverrideEnabled: "Continuous" } : {},
      "stuck-mode": { BootSourceOverrideMode: "Legacy" },
    };
    this.#pending = () =>
      void Object.assign(
        this.boot,
        this.#quirk && defaults[this.#quirk],
        boot,
        this.#quirk && overrides[this.#quirk],
      );
    if (this.#quirk !== "late-boot-device") this.#finish();
    return this.#quirk === "applies-and-refuses" ? refusal(400, "IDRAC.1.6.SYS444") : { status: 204 };
  }

  /** Like many BMCs, it does not restart a machine that is off. */
  #reset(requested: string | undefined): Reply {
    if (this.power === "Paused" && requested !== "ForceOff") {
      if (requested === "Resume") this.power = "On";
      return { status: 204 };
    }
    const aliases: Record<string, string> = this.#quirk === "force-on" ? { ForceOn: "On", On: "" } : {};
    const type = aliases[requested ?? ""] ?? requested;
    if (type === "On" && this.#shows("ignores-on", 1)) return { status: 204 };
    if (!this.resetTypes.includes(type ?? "")) return refusal(400, "Base.1.0.ActionParameterNotSupported");
    if (type !== "On" && type !== "ForceOff") return this.#press(type ?? "");
    if (this.#shows("busy-sys518", 3)) return refusal(500, "IDRAC.2.8.SYS518");
    if (this.#shows("busy-state", 3)) return refusal(400, "iLO.2.14.InvalidOperationForSystemState", false);
    if (type === "On" && this.#shows("conflict-after-off", 3)) return refusal(409, "IDRAC.2.9.PSU502");
    this.#pending = () => {
      const { BootSourceOverrideEnabled: enabled, BootSourceOverrideTarget: device } = this.boot;
      this.power = type === "On" ? "On" : "Off";
      this.switches.push(type === "On" ? `on from ${enabled === "Disabled" ? "None" : device}` : "off");
      if (type === "On") this.bootedMode = this.boot["BootSourceOverrideMode"];
      if (type === "On" ? enabled === "Once" : this.#quirk === "forgets-when-off")
        this.boot["BootSourceOverrideEnabled"] = "Disabled";
    };
    if (this.#quirk?.includes("task") === true)
      return { status: 202, headers: { Location: "/redfish/v1/TaskMonitors/1" } };
    if (this.#quirk !== "slow-power") this.#finish();
    return this.#quirk === "already-there" ? refusal(409, "Base.1.0.NoOperation") : { status: 204 };
  }

  #press(type: string): Reply {
    if (this.power === "Off" && type === "PushPowerButton") return this.#reset("On");
    if (this.power === "Off") return refusal(409, "Base.1.0.NoOperation");
    if (type === "GracefulShutdown" || type === "PushPowerButton") this.power = "Off";
    this.switches.push(type);
    return { status: 204 };
  }

  #finish(): void {
    this.#pending?.();
    this.#pending = undefined;
  }
}
