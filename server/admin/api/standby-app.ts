import express, { type Express, type Request, type Response } from "express";
import { withoutIdleLimit } from "../../netboot/http/idle-limit.ts";
import { errorHandler } from "../../netboot/http/error-handler.ts";
import { AppError } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { type BuiltVersion, builtVersionSchema, offerPath } from "../../state/model/built-version.ts";
import type { BackupResponse } from "../../state/model/responses/head.ts";
import type { HeadsResponse, RemovalResponse } from "../../state/model/responses/heads.ts";
import { localCaller } from "./authentication.ts";
import { readJsonBody } from "./json-body.ts";
import { sendProblemDetails } from "./problem-details.ts";
import { requestFields } from "./request-fields.ts";
import { parseRouteKey } from "./route-key.ts";
import { routes } from "./routes.ts";

export type Standby = {
  status: () => HeadsResponse;
  /** Returns the active head's assessment if it can, and otherwise `status`. */
  check: () => Promise<HeadsResponse>;
  force: (dryRun: boolean, responded: AbortSignal) => Promise<RemovalResponse>;
  /** Returns a temporary backup of the active head, as a file on this machine. */
  backUp: (signal: AbortSignal) => Promise<BackupResponse>;
  /** Gives the active head a version that was built here. Without one, it checks that the active head would accept it. */
  offer: (built: BuiltVersion | undefined, signal: AbortSignal) => Promise<void>;
  /** Lets the active head respond. */
  forward: (request: Request, response: Response, user: string) => Promise<void>;
};

/** Creates the application for the local socket of a head that is not active. Two routes must work without a majority. */
export function createStandbyApi(standby: Standby, log: Log): Express {
  const app = express().disable("x-powered-by");
  app.get("/api/v1/heads", async (_request, response) => void response.json(await standby.check()));
  const forceKey = "POST /api/v1/heads/force";
  app.post(parseRouteKey(forceKey).path, async (request, response) => {
    await readJsonBody(request, response);
    const { dryRun } = requestFields(parseRouteKey(forceKey), request, routes[forceKey].request) as {
      dryRun?: boolean;
    };
    response.json(await standby.force(dryRun === true, untilClosed(response)));
  });
  app.post("/api/v1/backups/temporary", async (_request, response) => {
    response.json(await standby.backUp(untilClosed(response)));
  });
  app.post(offerPath, async (request, response) => {
    await readJsonBody(request, response);
    const { built } = Object(request.body) as { built?: unknown };
    const { data, success } = builtVersionSchema.optional().safeParse(built);
    if (!success) throw new AppError("invalid", "expected the name, the version and the tag of an image");
    await withoutIdleLimit(response, () => standby.offer(data, untilClosed(response)));
    response.json({});
  });
  app.post("/api/v1/snapshots", () => {
    const { active = "the other machine" } = standby.status();
    throw new AppError("conflict", "this command reads files of the active head", {
      hint: `run it on ${active}`,
    });
  });
  app.use(async (request, response) => {
    await standby.forward(request, response, (await localCaller(request)).name);
  });
  return app.use(errorHandler(log, sendProblemDetails));
}

function untilClosed(response: Response): AbortSignal {
  const closed = new AbortController();
  response.once("close", () => closed.abort());
  return closed.signal;
}
