import { type Command, Option } from "commander";
import { limits } from "../../../base/lib/limits.ts";
import { type Role, roles } from "../../../state/model/access.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "print a one-time login link for the web dashboard",
  description: `Prints a link that logs one browser in to the dashboard. The link works once, within ${limits.loginLinkMinutes} minutes. The history records changes from that browser under your user name. The session ends when your account is deleted, expires or loses a group, or with provision remove-session.

By default the dashboard listens only on the head's loopback interface. To open it from another machine, forward its port with ssh -L, or set api.address and api.tls in the configuration. The dashboard of a lab listens on the loopback interface of the machine that runs the lab.

A viewer can only look. An operator can also drain, reboot and power nodes. An admin can change everything.`,
  examples: [
    ["provision dashboard", "print a link for yourself"],
    ["provision dashboard --role viewer", "print a link for a wall display"],
  ],
  exitStatus: ["0  success", "1  the head is not running, or does not serve the dashboard", "2  usage error"],
};

export function addDashboard(program: Command, context: CliContext): void {
  const command = define(program, "dashboard", text).addOption(
    new Option("--role <role>", "what the browser may do").choices(roles).default("admin"),
  );
  act<{ role: Role }>(command, text, "reads", context, async (run) => {
    const link = await run.head((head) => head.call("POST /api/v1/login-links", { role: run.options.role }));
    if (run.options.json === true) return run.json(link);
    run.terminal.out(link.url);
    run.terminal.err(
      `The link works once, within ${limits.loginLinkMinutes} minutes, with the role ${link.role}.`,
    );
    const { hostname, port } = new URL(link.url);
    const address = hostname.endsWith(".localhost") ? "localhost" : hostname;
    if (/^(?:127\.|localhost$)/.test(address) && port !== "")
      run.terminal.err(`From another machine, first run: ssh -N -L ${port}:${address}:${port} THIS-MACHINE`);
  });
}
