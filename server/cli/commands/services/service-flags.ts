import { resolve } from "node:path";
import type { Command } from "commander";
import type { RouteRequest } from "../../../admin/api/routes.ts";
import { renameFields } from "../../../base/lib/rename-fields.ts";
import type { ChangeResponse } from "../../../state/model/responses/changes.ts";
import type { Run } from "../../run.ts";
import { wholeNumber } from "../../define.ts";

/** `false` comes from a `--no-` flag. */
export type ServiceOptions = {
  nodes?: string;
  port?: number;
  listen?: string;
  check?: string | false;
  checkHost?: string | false;
  certificate?: string | false;
  key?: string | false;
  timeout?: number;
};

type ServiceFields = Omit<RouteRequest<"POST /api/v1/services">, "name" | "dryRun">;

const flagOfField = {
  nodes: "--nodes",
  port: "--port",
  listen: "--listen",
  check: "--check",
  checkHost: "--check-host",
  certificate: "--certificate",
  key: "--key",
  timeoutSeconds: "--timeout",
};

export function addServiceFlags(command: Command): void {
  command
    .option("--nodes <range>", "nodes that run the web server (see provision help ranges)")
    .option("--port <number>", "TCP port of the web server on each node", wholeNumber(0, 999_999_999))
    .option(
      "--listen <address>",
      "where the head accepts requests: :80 (all IPv4 addresses), 192.0.2.1:80 or [::]:80",
    )
    .option(
      "--check <url-path>",
      "health check, which must return 2xx or 3xx (default: / must return a status below 500)",
    )
    .option("--check-host <name>", "Host header of the health check (default: localhost)")
    .option(
      "--certificate <file>",
      "serve HTTPS with this PEM certificate chain; the head loads it again when it changes",
    )
    .option("--key <file>", "PEM private key (default: in the certificate file)")
    .option(
      "--timeout <seconds>",
      "how long a node or a client may stay silent during a request (default: 60)",
      wholeNumber(0, 999_999_999),
    );
}

/** Returns the fields of the request. Those without a flag are undefined. */
export function serviceFields(options: ServiceOptions): ServiceFields {
  const { nodes, port, listen, check, checkHost, certificate, key, timeout } = options;
  const file = (path: string | false | undefined): string | null | undefined =>
    path === false ? null : path && resolve(path);
  const files = { certificate: file(certificate), key: file(key) };
  const checks = { check: check === false ? null : check, checkHost: checkHost === false ? null : checkHost };
  return { nodes, port, listen, ...checks, ...files, timeoutSeconds: timeout };
}

/** Adds or updates a service, and reports errors at their flags. */
export function saveService(
  run: Run<ServiceOptions>,
  route: "POST /api/v1/services" | "PATCH /api/v1/services/:name",
  name: string,
): Promise<ChangeResponse> {
  const request = { name, ...serviceFields(run.options), dryRun: run.options.dryRun === true };
  return run.head((head) => renameFields(flagOfField, () => head.call(route, request)));
}
