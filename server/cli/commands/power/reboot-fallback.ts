import type { ChangeResponse } from "../../../state/model/responses/changes.ts";
import type { HeadClient } from "../../client.ts";
import type { Run } from "../../run.ts";
import { askEach } from "./power-run.ts";

/** Power-cycles the nodes that could not receive a reboot request, and returns the response as if they had. */
export async function withPowerCycles(
  run: Run,
  head: HeadClient,
  response: ChangeResponse,
): Promise<ChangeResponse> {
  const { dryRun } = response;
  const names = response.failed.map(({ name }) => name);
  const results = await askEach(run, names, (range) =>
    head.call("POST /api/v1/power", { range, action: "cycle", dryRun }),
  );
  const cycled = results.filter(({ error }) => error === undefined).map(({ name }) => name);
  return {
    ...response,
    changed: [...response.changed, ...cycled],
    failed: results.flatMap(({ name, error }) =>
      error === undefined ? [] : [{ name, message: `is not up, and cannot be power-cycled: ${error}` }],
    ),
    lines: [...response.lines, ...cycled.map((name) => `${name}: power cycle, because it is not up`)],
  };
}
