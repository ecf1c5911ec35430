import express, { type Express, type Request, type Response } from "express";
import { errorHandler } from "../http/problem.ts";
import { AppError } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import type { HeadsResponse, RemovalResponse } from "../model/responses/heads.ts";
import { localCaller } from "./authentication.ts";
import { readJsonBody } from "./json-body.ts";
import { sendProblemDetails } from "./problem-details.ts";
import { requestFields } from "./request-fields.ts";
import { parseRouteKey } from "./route-key.ts";
import type { Route } from "./route.ts";
import { routes } from "./routes.ts";

export type Standby = {
  status: () => HeadsResponse;
  force: (dryRun: boolean, responded: AbortSignal) => Promise<RemovalResponse>;
  /** Lets the active head respond. */
  forward: (request: Request, response: Response, user: string) => Promise<void>;
};

/** Creates the application for the local socket of a head that is not active. Two routes must work without a majority. */
export function createStandbyApi(standby: Standby, log: Log): Express {
  const app = express().disable("x-powered-by");
  app.get("/api/v1/heads", (_request, response) => void response.json(standby.status()));
  const forceKey = "POST /api/v1/heads/force";
  app.post(parseRouteKey(forceKey).path, async (request, response) => {
    await readJsonBody(request, response);
    const { dryRun } = requestFields(parseRouteKey(forceKey), request, routes[forceKey].request) as {
      dryRun?: boolean;
    };
    const responded = new AbortController();
    response.once("close", () => responded.abort());
    response.json(await standby.force(dryRun === true, responded.signal));
  });
  const table: Readonly<Record<string, Route | undefined>> = routes;
  app.use(async (request, response) => {
    if (table[`${request.method} ${request.path}`]?.localOnly === true) {
      const { active = "the other machine" } = standby.status();
      throw new AppError("conflict", "this command reads files of the active head", {
        hint: `run it on ${active}`,
      });
    }
    await standby.forward(request, response, (await localCaller(request)).name);
  });
  return app.use(errorHandler(log, sendProblemDetails));
}
