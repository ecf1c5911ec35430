import assert from "node:assert/strict";
import { registerHooks } from "node:module";
import { test } from "node:test";

test("the command line starts without loading the API server, its schemas or the services", async () => {
  const loaded: string[] = [];
  const hooks = registerHooks({
    load: (url, context, next) => {
      loaded.push(url);
      return next(url, context);
    },
  });
  await import("../../../server/cli/program.ts");
  hooks.deregister();
  assert.ok(loaded.some((url) => url.endsWith("/server/cli/client.ts")));
  const serverOnly =
    /\/node_modules\/express\/|\/server\/(?:core\.ts|http\/|services\/|api\/(?!route-key\.ts))/;
  assert.deepEqual(
    loaded.filter((url) => serverOnly.test(url)),
    [],
  );
});
