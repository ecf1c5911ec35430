import { hash, randomBytes, timingSafeEqual } from "node:crypto";
import type { CookieOptions, Request, Response } from "express";
import { type Clock, monotonicClock } from "../../base/lib/clock.ts";
import { AppError } from "../../base/lib/errors.ts";
import { limits } from "../../base/lib/limits.ts";
import type { Login } from "../use-cases/logins.ts";

export type Session = Login & {
  /** The hash of the cookie. */
  id: string;
  csrfToken: string;
  startedAtMs: number;
  usedAtMs: number;
};

const hourMs = 3_600_000;
const lifetimeMs = limits.sessionDays * 24 * hourMs;

/** The browsers that are logged in. Sessions are held in memory, and end when the head stops. */
export class Sessions {
  readonly #clock: Clock;
  readonly #byId = new Map<string, Session>();

  constructor(clock: Clock = monotonicClock) {
    this.#clock = clock;
  }

  /** Starts a session and sets its cookie. A user who has too many loses the one that was unused for longest. */
  start(login: Login, request: Request, response: Response): void {
    this.#byId.delete(this.of(request)?.id ?? "");
    for (const session of this.#byId.values()) if (!this.#isAlive(session)) this.#byId.delete(session.id);
    const own = [...this.#byId.values()].filter(({ caller }) => caller.name === login.caller.name);
    own.sort((one, other) => other.usedAtMs - one.usedAtMs);
    for (const { id } of own.slice(limits.sessionsPerUser - 1)) this.#byId.delete(id);

    const [secret, nowMs] = [randomSecret(), this.#clock.nowMs()];
    const id = hash("sha256", secret);
    this.#byId.set(id, { ...login, id, csrfToken: randomSecret(), startedAtMs: nowMs, usedAtMs: nowMs });
    response.cookie(cookieName(request), secret, { ...cookieOptions(request), maxAge: lifetimeMs });
  }

  /** Returns the session of a request, if it has a valid one. */
  of(request: Request): Session | undefined {
    const secret = new RegExp(`(?:^|; *)${cookieName(request)}=([\\w-]+)`).exec(
      request.get("cookie") ?? "",
    )?.[1];
    const session = secret === undefined ? undefined : this.#byId.get(hash("sha256", secret));
    return session !== undefined && this.use(session) ? session : undefined;
  }

  /** Returns whether the session is still valid, and if so restarts its idle time. */
  use(session: Session): boolean {
    if (!this.#isAlive(session)) return false;
    session.usedAtMs = this.#clock.nowMs();
    return true;
  }

  end(session: Session, request: Request, response: Response): void {
    this.#byId.delete(session.id);
    response.clearCookie(cookieName(request), cookieOptions(request));
  }

  #isAlive({ id, startedAtMs, usedAtMs, isValid }: Session): boolean {
    const nowMs = this.#clock.nowMs();
    const isInTime = nowMs - startedAtMs < lifetimeMs && nowMs - usedAtMs < limits.sessionIdleHours * hourMs;
    return isInTime && this.#byId.has(id) && isValid();
  }
}

/** @throws AppError("forbidden") if the browser reports that a page of another origin sent the request */
export function requireSameOrigin(request: Request): void {
  const [site, origin] = [request.get("sec-fetch-site"), request.get("origin")];
  const isOwn =
    site === undefined
      ? origin === undefined || URL.parse(origin)?.host === request.get("host")
      : site === "same-origin" || site === "none";
  if (!isOwn) throw new AppError("forbidden", "the request came from a page of another site");
}

/** @throws AppError("forbidden") unless the request has the token that only the session's own pages know */
export function requireCsrfToken(request: Request, session: Session): void {
  const digest = (token: string): Buffer => hash("sha256", token, "buffer");
  if (timingSafeEqual(digest(request.get("x-csrf-token") ?? ""), digest(session.csrfToken))) return;
  throw new AppError("forbidden", "the request has no valid CSRF token", { hint: "reload the page" });
}

function randomSecret(): string {
  return randomBytes(32).toString("base64url");
}

/** Browsers share cookies between the ports of a host. The port in the name keeps the sessions of several heads apart. */
function cookieName(request: Request): string {
  return `provision${/:(\d{1,5})$/.exec(request.get("host") ?? "")?.[1] ?? ""}`;
}

/** Behind a reverse proxy, only the origin shows that the browser uses HTTPS. */
function cookieOptions(request: Request): CookieOptions {
  const secure = request.secure || (request.get("origin") ?? "").startsWith("https:");
  return { httpOnly: true, sameSite: "lax", secure };
}
