import type { Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import { reportChange } from "../../output/changes.ts";
import { usageError } from "../../output/problem.ts";
import type { CliContext } from "../../run.ts";
import { addServiceFlags, saveService, serviceFields, type ServiceOptions } from "./service-flags.ts";

const text: CommandText = {
  summary: "change an HTTP service",
  description:
    "Changes the given values of a service and keeps the others. The change takes effect immediately, and requests in progress finish normally.",
  examples: [
    ["provision set-service web --nodes '@web,@spare'", "add the nodes of the group spare"],
    [
      "provision set-service web --listen :443 --certificate fullchain.pem --key privkey.pem",
      "switch to HTTPS",
    ],
  ],
};

/** `provision set-service` */
export function addSetService(program: Command, context: CliContext): void {
  const command = define(program, "set-service", text).argument("<service>", "name of the service");
  addServiceFlags(command);
  command
    .option("--no-check", "use the default health check")
    .option("--no-check-host", "send Host: localhost in the health check")
    .option("--no-certificate", "serve plain HTTP")
    .option("--no-key", "read the private key from the certificate file");
  act<ServiceOptions>(command, text, "changes", context, async (run, name = "") => {
    if (Object.values(serviceFields(run.options)).every((value) => value === undefined))
      throw usageError("", "nothing to change: specify at least one option", "provision help set-service");
    return reportChange(
      run,
      { done: "changed", wouldBe: "would change" },
      await saveService(run, "PATCH /api/v1/services/:name", name),
    );
  });
}
