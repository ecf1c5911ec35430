import { json, type Request, type Response } from "express";
import { AppError, limitErrors } from "../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import { protoKeyErrors } from "../../base/lib/reserved-keys.ts";

const parse = json({
  limit: limits.requestBytes,
  verify: (_request, _response, bytes) => checkStructure(bytes),
});

/** Parses a JSON body into `request.body`, within the limits on size and nesting. */
export async function readJsonBody(request: Request, response: Response): Promise<void> {
  const failure = await new Promise<unknown>((resolve) => parse(request, response, resolve));
  const error = failure === undefined ? keyError(request.body) : failure;
  if (error !== undefined) throw error;
}

function keyError(body: unknown): AppError | undefined {
  const errors = limitErrors(protoKeyErrors(body));
  return errors.length === 0 ? undefined : new AppError("invalid", "the request is malformed", { errors });
}

const [quote, backslash, comma, colon] = Buffer.from(String.raw`"\,:`);
const [openList, closeList, openMap, closeMap] = Buffer.from("[]{}");

/** Counts values and levels without parsing: JSON.parse cannot be interrupted, and millions of values take it seconds. */
function checkStructure(bytes: Buffer): void {
  let [values, depth, inString] = [0, 0, false];
  for (let at = 0; at < bytes.length; at += 1) {
    const byte = bytes[at];
    if (byte === quote) inString = !inString;
    else if (inString) at += byte === backslash ? 1 : 0;
    else if (byte === closeList || byte === closeMap) depth -= 1;
    else if (byte === comma || byte === colon || byte === openList || byte === openMap) {
      if (byte === openList || byte === openMap) depth += 1;
      values += 1;
      if (depth > limits.nesting)
        throw new AppError(
          "invalid",
          `the nesting of the request body ${exceedsLimit(limits.nesting, "levels")}`,
        );
      if (values > limits.requestValues)
        throw new AppError(
          "invalid",
          `the request body ${exceedsLimit(limits.requestValues, "keys and values")}`,
        );
    }
  }
}
