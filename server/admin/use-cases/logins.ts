import { hash, randomBytes } from "node:crypto";
import { type Clock, monotonicClock, systemClock } from "../../base/lib/clock.ts";
import { AppError } from "../../base/lib/errors.ts";
import { limits } from "../../base/lib/limits.ts";
import type { Caller, Role } from "../../state/model/access.ts";
import type { LoginLink } from "../../state/model/responses/tokens.ts";
import type { StatusUseCases } from "./status.ts";
import type { TokenUseCases } from "./tokens.ts";

/** The right to use the dashboard. It ends when the API token behind it, if there is one, expires or is removed. */
export type Login = { caller: Caller; isValid: () => boolean };

/** Issues and verifies the credentials that start a dashboard session. Links are held in memory. */
export class LoginUseCases {
  readonly #status: Pick<StatusUseCases, "listener">;
  readonly #tokens: TokenUseCases;
  readonly #clock: Clock;
  /** Unused links by the hash of their code, oldest first. */
  readonly #links = new Map<string, Login & { endMs: number }>();

  constructor(
    status: Pick<StatusUseCases, "listener">,
    tokens: TokenUseCases,
    clock: Clock = monotonicClock,
  ) {
    this.#status = status;
    this.#tokens = tokens;
    this.#clock = clock;
  }

  /** Returns a link that logs one browser in as `caller`, with the given role. @throws AppError("unavailable") */
  createLink(caller: Caller, role: Role = caller.role): LoginLink {
    const listener = this.#status.listener();
    if (listener === undefined)
      throw new AppError("unavailable", "the dashboard is not being served", {
        hint: "start the head, and check that api.enabled is not false in its configuration",
      });
    if ("problem" in listener)
      throw new AppError("unavailable", `the dashboard is not being served: ${listener.problem}`);
    for (const key of this.#links.keys()) if (this.#links.size >= limits.loginLinks) this.#links.delete(key);
    const code = randomBytes(32).toString("base64url");
    const lifetimeMs = limits.loginLinkMinutes * 60_000;
    const [endMs, expiresAtMs] = [this.#clock.nowMs() + lifetimeMs, systemClock.nowMs() + lifetimeMs];
    this.#links.set(hash("sha256", code), { ...this.#loginOf({ name: caller.name, role }), endMs });
    return { url: `${listener.url}/login?code=${code}`, user: caller.name, role, expiresAtMs };
  }

  /** Uses up the code of a link. @throws AppError("unauthenticated") */
  withCode(code: string): Login {
    const key = hash("sha256", code);
    const link = this.#links.get(key);
    this.#links.delete(key);
    if (link !== undefined && link.endMs > this.#clock.nowMs() && link.isValid()) return link;
    throw new AppError("unauthenticated", "the login link has been used, has expired or is incomplete");
  }

  /** @throws AppError("unauthenticated") */
  withToken(secret: string): Login {
    return this.#loginOf(this.#tokens.authenticate(secret));
  }

  #loginOf(caller: Caller): Login {
    return { caller, isValid: this.#tokens.validityOf(caller) };
  }
}
