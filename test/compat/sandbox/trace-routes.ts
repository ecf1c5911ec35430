/** Loaded into the head while recording: appends each route that it registers with express to a file. */
import { appendFileSync } from "node:fs";
import { createRequire } from "node:module";
import { checkout } from "./layout.ts";

type Register = (this: { path: string }, ...handlers: unknown[]) => unknown;

const file = process.env["COMPAT_ROUTES"];
if (file !== undefined) {
  const { Route } = createRequire(`${checkout}/`)("express") as {
    Route: { prototype: Record<string, Register> };
  };
  for (const method of ["get", "post", "put", "patch", "delete"]) {
    const register = Route.prototype[method];
    Route.prototype[method] = function (...handlers) {
      appendFileSync(file, `${method.toUpperCase()} ${this.path}\n`);
      return register?.apply(this, handlers);
    };
  }
}
