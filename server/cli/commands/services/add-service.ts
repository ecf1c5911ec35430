import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { reportChange } from "../../output/changes.ts";
import type { CliContext } from "../../run.ts";
import { addServiceFlags, saveService, type ServiceOptions } from "./service-flags.ts";

const text: CommandText = {
  summary: "balance HTTP requests over nodes",
  description: `Creates an HTTP service. HAProxy on the head accepts its requests and sends each to one of the nodes, which must run a web server. --nodes, --port and --listen are required, and the head needs the package haproxy.

Nodes that fail the health check or are drained get no requests. Nodes that are busy with batch work get fewer or none. The range is evaluated again after every change to the inventory, so a node that joins a group also joins the group's services.`,
  examples: [
    [
      "provision add-service web --nodes @web --port 8080 --listen :80",
      "balance port 80 of the head over the group web",
    ],
    [
      "provision add-service shop --nodes @web --port 3000 --listen :443 --check /healthz --certificate /etc/ssl/private/shop.pem",
      "serve HTTPS, and use only nodes on which /healthz succeeds",
    ],
  ],
};

/** `provision add-service` */
export function addAddService(program: Command, context: CliContext): void {
  const command = define(program, "add-service", text).argument("<name>", "name of the service");
  addServiceFlags(command);
  act<ServiceOptions>(command, text, "changes", context, async (run, name = "") =>
    reportChange(
      run,
      { done: "added", wouldBe: "would add" },
      await saveService(run, "POST /api/v1/services", name),
    ),
  );
}
