/** Answers `mexec --why`. A question passes through the same decisions as a job, and ends where the job would start. */
import { escapeControls } from "../../../common/escape-controls.ts";
import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import type { RunRequest } from "./run-request.ts";
import type { Place } from "./sending.ts";

/** A forecast says what would happen to a job. It is an element of the array that `--json` prints. */
export type Forecast = { action: "start" | "wait" | "fail"; node?: string; explanation: string[] };

/** Describes a place, which the caller must release. `home` is the name of this machine. */
export function forecastOf(place: Place, home: string, { json, now, tableWidth }: RunRequest): Forecast {
  const explanation = place.why(json === true ? undefined : tableWidth);
  if (place.kind !== "nowhere")
    return { action: "start", node: place.kind === "home" ? home : place.name, explanation };
  const { ahead, message } = place;
  if (ahead === undefined || now)
    return { action: "fail", explanation: [...explanation, `the job would fail: ${message}`] };
  const behind = ahead === 0 ? "" : ` behind ${ahead} of your jobs`;
  return { action: "wait", explanation: [...explanation, `the job would wait${behind}: ${message}`] };
}

export function answerQuestion(
  connection: LocalConnection,
  request: Pick<RunRequest, "json">,
  forecasts: Forecast[],
): void {
  const texts = forecasts.map(({ explanation }) => explanation.map(escapeControls).join("\n"));
  connection.send(frame.text, `${request.json === true ? JSON.stringify(forecasts) : texts.join("\n\n")}\n`);
  connection.send(frame.done, Uint8Array.of(0));
  connection.hangUp();
}
