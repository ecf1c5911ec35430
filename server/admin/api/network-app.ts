import type { RequestListener } from "node:http";
import type { Request, RequestHandler } from "express";
import { ipKeyGenerator } from "express-rate-limit";
import { limits } from "../../base/lib/limits.ts";
import type { Log } from "../../base/lib/log.ts";
import type { Caller } from "../../state/model/access.ts";
import type { UseCases } from "../use-cases/use-cases.ts";
import { tokenCaller } from "./authentication.ts";
import { RateLimiters } from "./rate-limiters.ts";
import { createApi } from "./server.ts";

/** Requests per minute. */
export type RequestRates = { perToken: number; unauthenticated: number };

export type NetworkAppOptions = {
  /** Serves every path outside `/api` and `/metrics`, and does its own authentication. */
  pages?: RequestListener;
  rates?: RequestRates;
  limiters?: RateLimiters;
};

const defaultRates: RequestRates = {
  perToken: limits.requestsPerMinute,
  unauthenticated: limits.failedAuthenticationsPerMinute,
};

/** Creates the application of the TCP listener: the API behind tokens and rate limits, and the dashboard's pages. */
export function createNetworkApp(
  useCases: UseCases,
  log: Log,
  { pages, rates = defaultRates, limiters = new RateLimiters() }: NetworkAppOptions = {},
): RequestListener {
  const identify = (request: Request): Caller => tokenCaller(request, useCases.tokens);
  const api = createApi(useCases, log, {
    kind: "tcp",
    identify,
    guard: guard(identify, rates, limiters),
    throttle: limiters.create(rates.perToken, "requests", (request) => identify(request).name),
  });
  return (request, response) => {
    const isApi = /^\/(?:api|metrics)(?:[/?]|$)/i.test(request.url ?? "");
    (isApi || pages === undefined ? api : pages)(request, response);
  };
}

/** Rejects requests without a valid token. Failures have their own limit, so that they cannot lock out a valid caller at the same address. */
function guard(
  identify: (request: Request) => Caller,
  rates: RequestRates,
  limiters: RateLimiters,
): RequestHandler {
  const perAddress = limiters.create(rates.unauthenticated, "requests without a valid token", (request) =>
    ipKeyGenerator(request.ip ?? ""),
  );
  return (request, response, next) => {
    response.set({ "cache-control": "no-store", "x-content-type-options": "nosniff" });
    try {
      identify(request);
    } catch (error) {
      response.set("www-authenticate", 'Bearer realm="provision"');
      return perAddress(request, response, (limited?: unknown) => next(limited ?? error));
    }
    return next();
  };
}
