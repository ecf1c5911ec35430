import type { Log } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { Component } from "../../state/host/components.ts";
import { reportOf } from "../../state/problems/component-report.ts";
import type { UseCases } from "../use-cases/use-cases.ts";
import type { ApiListener } from "./listener.ts";

const accountCheckMs = 5000;

/** Runs the API's TCP listener, and ends the sessions of people who have left. It is shown only if its port, its certificate or a token needs attention. */
export function listenerComponent(
  listener: ApiListener,
  { tokens, logins }: Pick<UseCases, "tokens" | "logins">,
  log: Log,
): Component {
  let loop: Loop | undefined;
  return {
    name: "listener",
    start: async () => {
      await listener.start();
      const failure = "cannot check the accounts of dashboard sessions";
      loop = every({ intervalMs: accountCheckMs, log, failure }, () => logins.checkAccounts());
    },
    stop: async () => void (await Promise.all([loop?.stop(), listener.stop()])),
    isShown: () => listener.problems().length + tokens.expiryNotes().length > 0,
    status: () => reportOf("the REST API and the dashboard", listener.problems(), tokens.expiryNotes()),
  };
}
