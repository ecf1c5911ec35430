import { setTimeout as sleep } from "node:timers/promises";
import type { AppError } from "../../../base/lib/errors.ts";
import type { PowerTarget } from "../../../state/model/power.ts";
import { busy, noResponse, wrongCredentials } from "../failures.ts";
import { required } from "../required-setting.ts";
import { failure, hasMessage, isBusy, isSuccess, textAt } from "./replies.ts";
import type { HttpCall, HttpReply, Transport } from "./transport.ts";

const rootCall: HttpCall = { method: "GET", path: "/redfish/v1/" };
const standardSessions = "/redfish/v1/SessionService/Sessions";
/** A task is polled this often at most. The caller then reads back the state instead. */
const taskPolls = 10;

/** An authenticated conversation with a Redfish service (DMTF DSP0266). It logs in at the first request. */
export class RedfishSession {
  readonly #target: PowerTarget;
  readonly #transport: Transport;
  readonly #pollMs: number;
  #root: unknown;
  #credentials: Readonly<Record<string, string>> | undefined;
  #sessionPath: string | undefined;
  /** The reply of a BMC that was too busy to create a session. */
  #busyLogin: HttpReply | undefined;
  /** Compression changes the ETag on some BMCs. Others refuse this header. */
  #encoding: Readonly<Record<string, string>> = { "Accept-Encoding": "identity" };

  constructor(target: PowerTarget, transport: Transport, pollMs: number) {
    this.#target = target;
    this.#transport = transport;
    this.#pollMs = pollMs;
  }

  async root(): Promise<unknown> {
    if (this.#root !== undefined) return this.#root;
    let reply = await this.#send(rootCall);
    // The specification forbids it, but some BMCs want a login even for the service root.
    if (needsLogin(reply)) reply = await this.#rootWithLogin();
    if (isBusy(reply) || needsLogin(reply)) throw this.failure(`read ${rootCall.path}`, reply);
    if (!isSuccess(reply) || reply.body === undefined)
      throw noResponse(`${this.#target.bmc.address} does not serve Redfish (HTTP ${reply.status})`);
    return (this.#root = reply.body);
  }

  async get(path: string, options: Pick<HttpCall, "isSlow"> = {}): Promise<HttpReply> {
    const reply = await this.call({ method: "GET", path, ...options });
    if (!isSuccess(reply)) throw this.failure(`read ${path}`, reply);
    if (reply.body === undefined) throw busy(`the BMC sent no JSON for ${path}`);
    return reply;
  }

  /** Sends a request, and waits for the task that it starts. A task that fails gives a reply with the status 400. */
  async call(call: HttpCall): Promise<HttpReply> {
    await this.root();
    const accepted = await this.#authenticated(call);
    const monitor = accepted.headers.location;
    if (accepted.status !== 202 || monitor === undefined) return accepted;
    for (let poll = 0; poll < taskPolls; poll += 1) {
      await this.pause();
      const reply = await this.#authenticated({ method: "GET", path: monitor });
      // Some BMCs link to the task itself, which has the status 200 whatever its state is.
      const state = textAt(reply.body, "TaskState") ?? "";
      if (/^(?:Exception|Killed|Cancelled)$/.test(state)) return { ...reply, status: 400 };
      // A BMC may delete the monitor as soon as the task has ended.
      if (reply.status === 404 || reply.status === 410) break;
      if (reply.status !== 202 && !/^(?:New|Starting|Running|Pending)$/.test(state)) return reply;
    }
    return accepted;
  }

  /** Some BMCs refuse their own ETag. Tries each form that one is known to want, and at last no condition at all. */
  async patch(path: string, body: object): Promise<HttpReply> {
    const current = await this.get(path);
    const tag = current.headers.etag ?? textAt(current.body, "@odata.etag") ?? "";
    const uncompressed = tag.replace(/-gzip("?)$/, "$1");
    const strong = uncompressed.replace(/^W\//, "");
    const forms = tag === "" ? [] : new Set([tag, uncompressed, strong, strong.replaceAll('"', "")]);
    const patch = (condition?: string): Promise<HttpReply> =>
      this.call({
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

  failure(what: string, reply: HttpReply): AppError {
    return failure(what, reply, this.#target.bmc);
  }

  pause(): Promise<void> {
    return sleep(this.#pollMs, undefined, { signal: this.#target.signal });
  }

  /** Logs out, even if the time is up, because a BMC has only a few session slots. */
  async close(): Promise<void> {
    if (this.#sessionPath === undefined) return;
    const call: HttpCall = { method: "DELETE", path: this.#sessionPath, headers: this.#credentials ?? {} };
    await this.#transport(call, AbortSignal.timeout(3000)).catch(() => undefined);
  }

  /** Tries Basic authentication first, because such a BMC may want it for creating a session too. */
  async #rootWithLogin(): Promise<HttpReply> {
    const basic = this.#basic();
    const reply = await this.#send({ ...rootCall, headers: basic });
    if (reply.status === 401) return this.#authenticated(rootCall);
    this.#credentials = basic;
    return reply;
  }

  async #authenticated(call: HttpCall): Promise<HttpReply> {
    const send = async (): Promise<HttpReply> => {
      this.#credentials ??= await this.#logIn();
      return this.#send({ ...call, headers: { ...call.headers, ...this.#credentials } });
    };
    let reply = await send();
    if (reply.status === 401 && this.#credentials?.["X-Auth-Token"] !== undefined) {
      this.#credentials = this.#sessionPath = undefined;
      reply = await send();
    }
    if (reply.status !== 401) return reply;
    this.#credentials = undefined;
    // The password may be right, on a BMC that has no free session and does not allow Basic authentication.
    if (this.#busyLogin === undefined) throw wrongCredentials();
    // The first request is not repeated after this error, because the password may also be wrong.
    throw noResponse(this.failure("create a session", this.#busyLogin).message);
  }

  /** Returns the header of a new session, or that of Basic authentication if the BMC gives none. */
  async #logIn(): Promise<Readonly<Record<string, string>>> {
    const body = { UserName: required(this.#target, "user"), Password: required(this.#target, "password") };
    const path =
      this.#root === undefined ? standardSessions : textAt(this.#root, "Links", "Sessions", "@odata.id");
    if (path === undefined) return this.#basic();
    const reply = await this.#send({ method: "POST", path, body });
    // A second attempt with a wrong password would bring the account closer to being locked. iLO 4 reports one with 400.
    if (reply.status === 401 || hasMessage(reply, /UnauthorizedLoginAttempt/)) throw wrongCredentials();
    this.#busyLogin =
      isBusy(reply) || hasMessage(reply, /SessionLimitExceeded|CreateLimitReached/) ? reply : undefined;
    const token = reply.headers["x-auth-token"];
    if (!isSuccess(reply) || typeof token !== "string") return this.#basic();
    this.#sessionPath = reply.headers.location ?? textAt(reply.body, "@odata.id");
    return { "X-Auth-Token": token };
  }

  #basic(): Readonly<Record<string, string>> {
    const login = `${required(this.#target, "user")}:${required(this.#target, "password")}`;
    return { Authorization: `Basic ${Buffer.from(login).toString("base64")}` };
  }

  async #send(call: HttpCall): Promise<HttpReply> {
    const reply = await this.#follow(call);
    if (call.method === "GET") this.#target.onAnswer?.(call.path, reply.body, reply.status);
    return reply;
  }

  async #follow(call: HttpCall, redirects = 0): Promise<HttpReply> {
    const headers = { ...call.headers, ...this.#encoding };
    const reply = await this.#transport({ ...call, headers }, this.#target.signal);
    const { location } = reply.headers;
    if ([301, 302, 307, 308].includes(reply.status) && location !== undefined && redirects < 3)
      return this.#follow({ ...call, path: location }, redirects + 1);
    if (reply.status !== 406 || !("Accept-Encoding" in this.#encoding)) return reply;
    this.#encoding = {};
    return this.#follow(call, redirects);
  }
}

function needsLogin({ status }: HttpReply): boolean {
  return status === 401 || status === 403;
}
