import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { createApiListener } from "../../../../server/admin/api/listener.ts";
import { createNetworkApp, type NetworkAppOptions } from "../../../../server/admin/api/network-app.ts";
import type { ApiConfig } from "../../../../server/state/config/config.ts";
import type { Core } from "../../../../server/wiring/core.ts";
import { type Log, silentLog } from "../../../../server/base/lib/log.ts";
import type { Role } from "../../../../server/state/model/access.ts";

export type NetworkApi = {
  url: string;
  /** Creates a token and returns its secret. */
  token: (role: Role, name?: string) => Promise<string>;
  /** Sends a request, such as `GET /api/v1/nodes`. */
  send: (
    line: string,
    secret: string | undefined,
    body?: unknown,
    headers?: Record<string, string>,
  ) => Promise<Response>;
};

/** Serves a head's API on a free loopback port until the test ends. */
export async function serveOverTcp(
  t: TestContext,
  core: Core,
  { log = silentLog, api = {}, ...options }: NetworkAppOptions & { log?: Log; api?: Partial<ApiConfig> } = {},
): Promise<NetworkApi> {
  const app = createNetworkApp(core.useCases, log, options);
  const listener = createApiListener({ ...core.config.api, port: 0, ...api }, app, log);
  await listener.start();
  t.after(listener.stop);
  const status = listener.status();
  assert.ok(status !== undefined && "url" in status);
  const { url } = status;
  return {
    url,
    token: async (role, name = role) => (await core.useCases.tokens.add({ name, role }, "anna")).secret ?? "",
    send: (line, secret, body, headers) => {
      const [method = "", path = ""] = line.split(" ");
      return fetch(url + path, {
        method,
        headers: {
          ...(secret === undefined ? {} : { authorization: `Bearer ${secret}` }),
          ...(body === undefined ? {} : { "content-type": "application/json" }),
          ...headers,
        },
        ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      });
    },
  };
}
