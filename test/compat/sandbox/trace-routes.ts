/** Loaded into the head while recording: appends each route that it registers with express to a file. */
import { appendFileSync } from "node:fs";
import { createRequire } from "node:module";

type Register = (this: { path: string }, ...handlers: unknown[]) => unknown;

const { COMPAT_CHECKOUT: checkout, COMPAT_ROUTES: file } = process.env;
if (checkout !== undefined && file !== undefined) {
  const { Route } = createRequire(`${checkout}/`)("express") as {
    Route: { prototype: Record<string, Register> };
  };
  for (const method of ["get", "post", "put", "patch", "delete"]) {
    const register = Route.prototype[method];
    Route.prototype[method] = function (...handlers) {
      // The admin routers are mounted at /api.
      const path = /^\/(?:api|node)\//.test(this.path) ? this.path : `/api${this.path}`;
      appendFileSync(file, `${method.toUpperCase()} ${path}\n`);
      return register?.apply(this, handlers);
    };
  }
}
