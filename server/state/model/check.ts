/** The result of one check. */
export type Check = {
  /** Short name of the check. */
  name: string;
  /** `warn`: the head can run, but something is missing. `fail`: the head cannot run, or nodes cannot boot. */
  state: "ok" | "warn" | "fail";
  detail: string;
  /** Suggested fix; a command line if possible. */
  fix?: string;
};

export function ok(name: string, detail: string): Check {
  return { name, state: "ok", detail };
}

export function warn(name: string, detail: string, fix: string): Check {
  return { name, state: "warn", detail, fix };
}

export function fail(name: string, detail: string, fix: string): Check {
  return { name, state: "fail", detail, fix };
}
