/** Builders for the steps of a scenario. */
import type { Json, Step } from "../fixtures.ts";

/** Splits a command line at white space. Single quotes group words. */
function words(line: string): string[] {
  return (line.match(/'[^']*'|\S+/g) ?? []).map((word) => word.replace(/^'(.*)'$/s, "$1"));
}

export const cli = (line: string): Step => ({ kind: "cli", argv: words(line) });

export const exec = (
  line: string,
  options: { input?: string; output?: "text"; until?: "line"; untilFile?: string } = {},
): Step => ({
  kind: "exec",
  argv: words(line),
  ...options,
});

export function api(route: string, body?: Json): Step {
  const [method = "", path = ""] = route.split(" ");
  return { kind: "api", method, path, ...(body === undefined ? {} : { body }) };
}

/** A request to the TCP listener, with the stored token of this role. */
export function apiAs(role: "viewer" | "operator" | "admin", route: string, body?: Json): Step {
  return { ...api(route, body), token: `{{${role}}}` } as Step;
}

/** A request from node number `id`, whose address is 10.77.0.(10 + id). */
export function node(id: number, route: string, bearer: string, body?: Json): Step {
  const [method = "", path = ""] = route.split(" ");
  const from = `10.77.0.${10 + id}`;
  return {
    kind: "node",
    from,
    method,
    path: `/node/${id}${path}`,
    bearer,
    ...(body === undefined ? {} : { body }),
  };
}

export function boot(id: number): Step {
  return { kind: "boot", from: `10.77.0.${10 + id}`, mac: `52:54:00:00:00:0${id}`, name: `n00${id}` };
}

/** Sends journal entries of node `id`. Each is a message, and its position sets its other fields. */
export function journal(id: number, bootId: string, messages: readonly string[]): Step {
  const entries = messages.map((message, index) => ({
    __CURSOR: `s=${bootId};i=${index}`,
    __REALTIME_TIMESTAMP: String(Date.UTC(2026, 0, 1, 0, 0, index) * 1000),
    PRIORITY: String(3 + index),
    SYSLOG_IDENTIFIER: "test",
    _PID: "100",
    _SYSTEMD_UNIT: `unit${index}.service`,
    MESSAGE: message,
  }));
  const token = `{{n00${id}.logToken}}`;
  return { kind: "journal", from: `10.77.0.${10 + id}`, id, token, boot: bootId.repeat(32), entries };
}

export const write = (files: Record<string, string>): Step => ({ kind: "write", files });
export const read = (file: string): Step => ({ kind: "read", file });
export const start = (line = "serve"): Step => ({ kind: "start", argv: words(line) });
export const stop: Step = { kind: "stop" };

export const fails = (step: Step): Step => ({ ...step, fails: true });
export const withText = (step: Step): Step => ({ ...step, output: "text" }) as Step;
export const polls = (step: Step): Step => ({ ...step, polls: true });
export const shapeOnly = (step: Step): Step => ({ ...step, shapeOnly: true });

/** Also records what the step changes in the inventory. Needs a running head. */
export const change = (step: Step): Step => ({ ...step, effects: true });

/** A step that must fail; the recording shows that it changes nothing. */
export const rejected = (step: Step): Step => change(fails(step));
