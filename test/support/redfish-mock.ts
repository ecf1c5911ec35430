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
  hangs: "never responds",
} as const;

export type Quirk = keyof typeof quirks;

type Reply = { status: number; body?: object; headers?: Record<string, string> };
type Fields = { UserName?: string; Password?: string; ResetType?: string; Boot?: Record<string, string> };

const system = "/redfish/v1/Systems/1";
const reset = `${system}/Actions/ComputerSystem.Reset`;
const sessions = "/redfish/v1/SessionService/Sessions";
const link = (path: string) => ({ "@odata.id": path });

function refusal(status: number, id: string, isList = true): Reply {
  const message = { MessageId: id, Message: `Refused: ${id}` };
  const details = { "@Message.ExtendedInfo": isList ? [message] : message };
  return {
    status,
    body: { error: { code: "Base.1.0.GeneralError", message: "See the details.", ...details } },
  };
}

/** Returns a PEM file with a new key and a self-signed certificate. */
export function selfSigned(): string {
  const words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bmc -keyout -";
  return execFileSync("openssl", words.split(" "), { encoding: "utf8", stdio: "pipe" });
}

let firstCertificate: string | undefined;

export class RedfishMock {
  static readonly password = "pa55 'w0rd\"";
  port = 0;
  power = "On";
  boot: Record<string, string> = {
    BootSourceOverrideTarget: "None",
    BootSourceOverrideEnabled: "Disabled",
    BootSourceOverrideMode: "UEFI",
  };
  /** Each change of the power, with the device that the machine boots from. */
  readonly switches: string[] = [];
  readonly tokens = new Set<string>();
  readonly requests: string[] = [];
  readonly server = createServer();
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

  async listen(t: TestContext): Promise<this> {
    this.useCertificate((firstCertificate ??= selfSigned()));
    this.server.on("request", (request: IncomingMessage, response) => {
      if (this.#quirk === "hangs") return;
      this.#active += 1;
      void text(request).then((sent) => {
        const { status, body, headers } = this.#respond(
          request,
          sent === "" ? {} : (JSON.parse(sent) as Fields),
        );
        const json = body === undefined ? "" : JSON.stringify(body);
        const compresses = this.#compresses(request) && json !== "";
        const encoding = compresses ? { "Content-Encoding": "gzip" } : {};
        this.#active -= 1;
        response.writeHead(status, { "Content-Type": "application/json", ...encoding, ...headers });
        return response.end(compresses ? gzipSync(json) : json);
      });
    });
    await once(this.server.listen(0, "127.0.0.1"), "listening");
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

  #respond(request: IncomingMessage, fields: Fields): Reply {
    const { headers, socket } = request;
    const route = `${request.method} ${request.url?.replace(/\/$/, "")}`;
    this.requests.push(route);
    if (this.#quirk === "weak-server" && (this.#active > 1 || this.#sockets.has(socket)))
      return { status: 500 };
    this.#sockets.add(socket);
    if (this.#quirk === "no-identity" && headers["accept-encoding"] === "identity") return { status: 406 };
    if (route === "GET /redfish") return { status: 200, body: { v1: "/redfish/v1/" } };
    if (route === "GET /redfish/v1") return { status: 200, body: this.#root() };
    if (route === `POST ${sessions}`) return this.#logIn(fields);
    const token = String(headers["x-auth-token"]);
    if (route === `POST ${reset}` && this.#shows("expiring-session", 1)) this.tokens.clear();
    const basic = `Basic ${Buffer.from(`admin:${RedfishMock.password}`).toString("base64")}`;
    if (!this.tokens.has(token) && headers.authorization !== basic)
      return refusal(401, "Base.1.0.NoValidSession");
    if (route === `DELETE ${sessions}/${token}`) return { status: this.tokens.delete(token) ? 204 : 404 };
    return this.#resource(route, request, fields);
  }

  #root(): object {
    return {
      ...link("/redfish/v1/"),
      Id: "RootService",
      RedfishVersion: "1.6.0",
      Systems: link("/redfish/v1/Systems"),
      ...(this.#quirk === "no-sessions" ? {} : { Links: { Sessions: link(sessions) } }),
    };
  }

  #logIn({ UserName, Password }: Fields): Reply {
    if (UserName !== "admin" || Password !== RedfishMock.password)
      return refusal(401, "Base.1.0.InsufficientPrivilege");
    if (this.tokens.size >= 2) return refusal(503, "Base.1.0.SessionLimitExceeded");
    const token = randomUUID();
    this.tokens.add(token);
    const path = `${sessions}/${token}`;
    const headers = { "X-Auth-Token": token, Location: `https://127.0.0.1:${this.port}${path}` };
    return { status: 201, headers, body: { ...link(path), Id: token } };
  }

  #resource(route: string, request: IncomingMessage, fields: Fields): Reply {
    const bootPath = this.#quirk === "settings-resource" ? `${system}/Settings` : system;
    if (route === "GET /redfish/v1/Systems") {
      const paths = [...(this.#quirk === "two-systems" ? ["/redfish/v1/Systems/0"] : []), system];
      const members = { Members: paths.map(link), "Members@odata.count": paths.length };
      return { status: 200, body: { ...link("/redfish/v1/Systems"), Name: "Systems", ...members } };
    }
    if (route === `GET ${system}` || route === `GET ${bootPath}`) {
      const suffix = this.#compresses(request) ? "-gzip" : "";
      const headers: Record<string, string> = this.#quirk === "no-etag" ? {} : { ETag: `W/"7${suffix}"` };
      const reply = { status: 200, headers, body: this.#system(bootPath) };
      if (this.#quirk === "slow-power") this.#finish();
      return reply;
    }
    if (route === `PATCH ${bootPath}`) return this.#patch(request.headers["if-match"], fields.Boot ?? {});
    if (route === `POST ${reset}`) return this.#reset(fields.ResetType);
    if (route !== "GET /redfish/v1/TaskMonitors/1") return refusal(404, "Base.1.0.ResourceMissingAtURI");
    if (this.#shows("tasks", 2)) return { status: 202 };
    this.#finish();
    return { status: 204 };
  }

  #system(bootPath: string): object {
    const allowed = { "ResetType@Redfish.AllowableValues": ["On", "ForceOff", "GracefulShutdown"] };
    return {
      ...link(system),
      Id: "1",
      Name: "System",
      PowerState: this.power,
      Boot: { ...this.boot, "BootSourceOverrideTarget@Redfish.AllowableValues": ["None", "Pxe", "Hdd"] },
      Actions: {
        "#ComputerSystem.Reset": { target: reset, ...(this.#quirk === "no-allowed-values" ? {} : allowed) },
      },
      ...(bootPath === system ? {} : { "@Redfish.Settings": { SettingsObject: link(bootPath) } }),
    };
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
      "unchanged-enabled": enabled === this.boot["BootSourceOverrideEnabled"],
    };
    if (this.#quirk !== undefined && refusedBy[this.#quirk] === true)
      return refusal(400, "Base.1.0.PropertyValueError");
    if (this.#quirk === "always-enabled") this.boot["BootSourceOverrideEnabled"] = "Disabled";
    Object.assign(this.boot, boot);
    return { status: 204 };
  }

  /** Like many BMCs, it knows neither `PowerCycle` nor a restart of a machine that is off. */
  #reset(type: string | undefined): Reply {
    if (type !== "On" && type !== "ForceOff") return refusal(400, "Base.1.0.ActionParameterNotSupported");
    if (this.#shows("busy-sys518", 3)) return refusal(500, "IDRAC.2.8.SYS518");
    if (this.#shows("busy-state", 3)) return refusal(400, "iLO.2.14.InvalidOperationForSystemState", false);
    if (type === "On" && this.#shows("conflict-after-off", 3)) return refusal(409, "IDRAC.2.9.PSU502");
    this.#pending = () => {
      const { BootSourceOverrideEnabled: enabled, BootSourceOverrideTarget: device } = this.boot;
      this.power = type === "On" ? "On" : "Off";
      this.switches.push(type === "On" ? `on from ${enabled === "Disabled" ? "None" : device}` : "off");
      if (type === "On" && enabled === "Once") this.boot["BootSourceOverrideEnabled"] = "Disabled";
    };
    if (this.#quirk === "tasks") return { status: 202, headers: { Location: "/redfish/v1/TaskMonitors/1" } };
    if (this.#quirk !== "slow-power") this.#finish();
    return this.#quirk === "already-there" ? refusal(409, "Base.1.0.NoOperation") : { status: 204 };
  }

  #finish(): void {
    this.#pending?.();
    this.#pending = undefined;
  }
}
