import { AppError, messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { pause } from "../../base/os/timers.ts";
import type { Component, Lifecycle } from "./components.ts";

export type OptionalComponent = Omit<Component, keyof Lifecycle> &
  Partial<Lifecycle> & {
    /** Called about once a second while the component runs. If it throws, the component is restarted. */
    check?: () => Promise<void>;
  };

const defaultTimes = { checkMs: 1000, retryMs: 5000 };

/** Wraps an in-process component that nodes can boot without. A failure shows in its status and is retried. */
export function optionalComponent(
  component: OptionalComponent,
  log: Log,
  { checkMs, retryMs } = defaultTimes,
): Component {
  let failure: string | undefined;
  let stopping = new AbortController();
  let supervision = Promise.resolve();

  async function attempt(action: (() => Promise<void>) | undefined): Promise<void> {
    try {
      await action?.();
      failure = undefined;
    } catch (error) {
      const hint = error instanceof AppError && error.hint !== undefined ? ` (try: ${error.hint})` : "";
      const reason = messageOf(error) + hint;
      if (reason !== failure)
        log.error({ part: component.name, error: reason }, "a service has failed; retrying");
      failure = reason;
      await component.stop?.().catch(() => undefined);
    }
  }

  async function supervise(signal: AbortSignal): Promise<void> {
    for (;;) {
      await pause(failure === undefined ? checkMs : retryMs, signal);
      if (signal.aborted) return;
      await attempt(failure === undefined ? component.check : component.start);
    }
  }

  return {
    ...component,
    start: async () => {
      stopping = new AbortController();
      const { signal } = stopping;
      supervision = attempt(component.start);
      await supervision;
      supervision = supervise(signal);
    },
    stop: async () => {
      stopping.abort();
      await supervision;
      await component.stop?.();
    },
    status: () => {
      const status = component.status?.() ?? { detail: "" };
      return failure === undefined
        ? status
        : { state: "failed", detail: failure, counters: status.counters ?? {} };
    },
  };
}
