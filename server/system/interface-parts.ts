import type { InterfaceProblem } from "../config/interface-state.ts";
import { messageOf } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import type { HeadFault } from "../model/head-fault.ts";
import { RivalWatch } from "../net/port-rivals.ts";
import type { Part } from "./components.ts";
import type { InterfaceMonitor } from "./interface-monitor.ts";

type Link = Pick<InterfaceMonitor, "versionOf" | "problem" | "addEventListener" | "removeEventListener">;

type Status = ReturnType<NonNullable<Part["status"]>>;

/** How soon a component that could not reopen its sockets tries again. */
const defaultRetryMs = 2000;

/**
 * Wraps a component whose sockets are bound to the head's interface. It is stopped while the interface or its address is
 * missing, and restarted when the interface was replaced, so it must support `start` after `stop`.
 */
export function boundToInterface(part: Part, link: Link, log: Log, retryMs = defaultRetryMs): Part {
  const currentVersion = (): string | undefined => link.versionOf(part.reads ?? []);
  /** The version of the interface that the component runs on. */
  let openedOn: string | undefined;
  let failure: string | undefined;
  let isFollowing = false;
  let retry: NodeJS.Timeout | undefined;
  let pending = Promise.resolve();

  async function reopen(): Promise<void> {
    const version = currentVersion();
    if (!isFollowing || version === openedOn) return;
    clearTimeout(retry);
    try {
      openedOn = undefined;
      await part.stop();
      if (version !== undefined) await part.start();
      openedOn = version;
      failure = undefined;
    } catch (error) {
      if (messageOf(error) !== failure)
        log.error({ part: part.name, error: messageOf(error) }, "cannot reopen the sockets; retrying");
      failure = messageOf(error);
      await part.stop().catch(() => undefined);
      retry = setTimeout(follow, retryMs).unref();
    }
  }

  function follow(): void {
    pending = pending.then(reopen);
  }

  return {
    ...part,
    start: async () => {
      const version = currentVersion();
      if (version !== undefined) await part.start();
      openedOn = version;
      isFollowing = true;
      link.addEventListener("change", follow);
      follow();
    },
    stop: async () => {
      isFollowing = false;
      link.removeEventListener("change", follow);
      await pending;
      clearTimeout(retry);
      await part.stop();
    },
    status: () => {
      const status = statusOn(part, link.problem);
      if (!isFollowing || currentVersion() === undefined || currentVersion() === openedOn) return status;
      return failure === undefined ? { ...status, state: "starting" } : withFailure(status, failure);
    },
  };
}

/** Wraps a component whose sockets are bound only to the head's address. They outlast any change of the interface. */
export function reachedByInterface(part: Part, link: Link): Part {
  return { ...part, status: () => statusOn(part, link.problem) };
}

function statusOn(part: Part, problem: InterfaceProblem | undefined): Status {
  const status = part.status?.() ?? { detail: "" };
  if (problem === undefined || (problem.kind === "ipv6" && part.name !== "dhcp6")) return status;
  return problem.kind === "warning"
    ? withNote(status, problem.message)
    : withFailure(status, problem.message);
}

/** Returns the interface's problem as `why` reports it. */
export function interfaceFaults({ problem }: Link): HeadFault[] {
  if (problem === undefined) return [];
  const severity = problem.kind === "missing" || problem.kind === "down" ? "outage" : "hint";
  return [{ stops: "offered", severity, message: `on the head, ${problem.message}`, fix: problem.fix }];
}

/** Adds to a component's status whether another process serves its UDP port on the interface. */
export function watchingRivals(part: Part, place: { device: string; port: number }, log: Log): Part {
  const watch = new RivalWatch(place, log);
  return {
    ...part,
    start: async () => {
      await part.start();
      watch.start();
    },
    stop: async () => {
      watch.stop();
      await part.stop();
    },
    status: () => {
      const status = part.status?.() ?? { detail: "" };
      const { rival } = watch;
      if (rival === undefined) return status;
      return (rival.isCertain ? withFailure : withNote)(status, rival.message);
    },
  };
}

function withNote(status: Status, note: string): Status {
  return { ...status, detail: status.detail === "" ? note : `${status.detail}; ${note}` };
}

function withFailure(status: Status, reason: string): Status {
  return { ...withNote(status, reason), state: "failed" };
}
