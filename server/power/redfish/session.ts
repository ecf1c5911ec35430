import { setTimeout as sleep } from "node:timers/promises";
import { AppError } from "../../lib/errors.ts";
import type { PowerTarget } from "../../model/power.ts";
import { required } from "../required-setting.ts";
import { failure, isBusy, isSuccess, textAt } from "./replies.ts";
import type { HttpCall, HttpReply, Transport } from "./transport.ts";

export const busyRetries = 10;

/** An authenticated conversation with a Redfish service (DMTF DSP0266). It logs in at the first request. */
export class RedfishSession {
  readonly #target: PowerTarget;
  readonly #transport: Transport;
  readonly #retryMs: number;
  #root: unknown;
  #credentials: Readonly<Record<string, string>> | undefined;
  #sessionPath: string | undefined;
  /** Compression changes the ETag on some BMCs. Others refuse this header. */
  #encoding: Readonly<Record<string, string>> = { "Accept-Encoding": "identity" };

  constructor(target: PowerTarget, transport: Transport, retryMs: number) {
    this.#target = target;
    this.#transport = transport;
    this.#retryMs = retryMs;
  }

  async root(): Promise<unknown> {
    if (this.#root !== undefined) return this.#root;
    const reply = await this.#send({ method: "GET", path: "/redfish/v1/" });
    if (!isSuccess(reply) || reply.body === undefined)
      throw new AppError(
        "unavailable",
        `${this.#target.bmc.address} does not serve Redfish (HTTP ${reply.status})`,
      );
    return (this.#root = reply.body);
  }

  async get(path: string): Promise<HttpReply> {
    const reply = await this.call({ method: "GET", path });
    if (!isSuccess(reply)) throw failure(`read ${path}`, reply);
    return reply;
  }

  /** Sends a request, repeats it while the BMC is busy, and waits for the task that it starts. */
  async call(call: HttpCall): Promise<HttpReply> {
    let reply = await this.#authenticated(call);
    for (let retry = 0; retry < busyRetries && isBusy(reply); retry += 1) {
      await this.pause();
      reply = await this.#authenticated(call);
    }
    const task = reply.headers.location;
    if (task === undefined) return reply;
    while (reply.status === 202) {
      const seconds = Number(reply.headers["retry-after"]);
      await this.pause(seconds > 0 ? Math.min(seconds, 60) * 1000 : this.#retryMs / 3);
      reply = await this.#authenticated({ method: "GET", path: task });
    }
    return reply;
  }

  pause(ms: number = this.#retryMs): Promise<void> {
    return sleep(ms, undefined, { signal: this.#target.signal });
  }

  /** Logs out, even if the time is up, because a BMC has only a few session slots. */
  async close(): Promise<void> {
    if (this.#sessionPath === undefined) return;
    const call: HttpCall = { method: "DELETE", path: this.#sessionPath, headers: this.#credentials ?? {} };
    await this.#transport(call, AbortSignal.timeout(3000)).catch(() => undefined);
  }

  async #authenticated(call: HttpCall): Promise<HttpReply> {
    const send = (): Promise<HttpReply> =>
      this.#send({ ...call, headers: { ...call.headers, ...this.#credentials } });
    if (this.#credentials === undefined) await this.#logIn();
    let reply = await send();
    if (reply.status === 401 && this.#credentials?.["X-Auth-Token"] !== undefined) {
      await this.#logIn();
      reply = await send();
    }
    if (reply.status === 401) throw wrongCredentials();
    return reply;
  }

  async #logIn(): Promise<void> {
    const body = { UserName: required(this.#target, "user"), Password: required(this.#target, "password") };
    const path = textAt(await this.root(), "Links", "Sessions", "@odata.id");
    const reply = path === undefined ? undefined : await this.#send({ method: "POST", path, body });
    // A second attempt with a wrong password would bring the account closer to being locked.
    if (reply?.status === 401) throw wrongCredentials();
    const token = reply?.headers["x-auth-token"];
    if (reply !== undefined && isSuccess(reply) && typeof token === "string") {
      this.#credentials = { "X-Auth-Token": token };
      this.#sessionPath = reply.headers.location ?? textAt(reply.body, "@odata.id");
    } else if (reply !== undefined && this.#credentials !== undefined) {
      throw failure("log in again", reply);
    } else {
      const encoded = Buffer.from(`${body.UserName}:${body.Password}`).toString("base64");
      this.#credentials = { Authorization: `Basic ${encoded}` };
    }
  }

  async #send(call: HttpCall, redirects = 0): Promise<HttpReply> {
    const headers = { ...call.headers, ...this.#encoding };
    const reply = await this.#transport({ ...call, headers }, this.#target.signal);
    const { location } = reply.headers;
    if ([301, 302, 307, 308].includes(reply.status) && location !== undefined && redirects < 3)
      return this.#send({ ...call, path: location }, redirects + 1);
    if (reply.status !== 406 || !("Accept-Encoding" in this.#encoding)) return reply;
    this.#encoding = {};
    return this.#send(call, redirects);
  }
}

function wrongCredentials(): AppError {
  return new AppError("forbidden", "the BMC refused the user name or password", {
    hint: "check bmc.user and bmc.password",
  });
}
