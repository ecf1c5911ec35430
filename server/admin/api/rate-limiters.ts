import type { Request, RequestHandler } from "express";
import { MemoryStore, rateLimit } from "express-rate-limit";
import { AppError } from "../../base/lib/errors.ts";

/** The rate limiters of the REST API and the dashboard. */
export class RateLimiters {
  readonly #stores: MemoryStore[] = [];

  /** Returns a handler that fails with AppError("rate-limited") after `limit` requests per minute with the same key. */
  create(limit: number, what: string, keyGenerator: (request: Request) => string): RequestHandler {
    const store = new MemoryStore();
    this.#stores.push(store);
    return rateLimit({
      store,
      windowMs: 60_000,
      limit,
      keyGenerator,
      standardHeaders: "draft-7",
      legacyHeaders: false,
      validate: false,
      handler: (_request, _response, next) =>
        next(
          new AppError("rate-limited", `more than ${limit} ${what} in one minute`, {
            hint: "retry in a minute",
          }),
        ),
    });
  }

  /** A store ends its windows by the system time, so a client would stay locked out after the clock is set back. */
  onClockStep(): void {
    for (const store of this.#stores) void store.resetAll();
  }
}
