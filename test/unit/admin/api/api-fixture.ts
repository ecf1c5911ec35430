import { once } from "node:events";
import { request } from "node:http";
import { json } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { createApi } from "../../../../server/admin/api/server.ts";
import { HeadClient } from "../../../../server/cli/client.ts";
import { type Core, openCore } from "../../../../server/wiring/core.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { configIn } from "../../../support/head/head-config.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

export type ApiFixture = {
  core: Core;
  client: HeadClient;
  /** Sends a request that the typed client would not allow. */
  send: (method: string, path: string, body?: unknown) => Promise<{ status: number; body: unknown }>;
};

/** Serves the API of an empty head on a temporary socket until the test ends. */
export async function serveApi(t: TestContext): Promise<ApiFixture> {
  const config = configIn(temporaryDirectory(t));
  const core = await openCore(config, { log: silentLog });
  const server = createApi(core.useCases, silentLog).listen(config.socket);
  t.after(async () => {
    server.close();
    server.closeAllConnections();
    await core.close();
  });
  await once(server, "listening");
  const send: ApiFixture["send"] = (method, path, body) =>
    new Promise((resolve, reject) => {
      const text = body === undefined ? "" : JSON.stringify(body);
      const headers = { "content-type": "application/json", "content-length": Buffer.byteLength(text) };
      request({ socketPath: config.socket, method, path, headers }, (response) => {
        json(response).then((value) => resolve({ status: response.statusCode ?? 0, body: value }), reject);
      })
        .on("error", reject)
        .end(text);
    });
  const client = new HeadClient(config.socket, new AbortController().signal, {
    user: "anna",
    command: "test",
  });
  return { core, client, send };
}
