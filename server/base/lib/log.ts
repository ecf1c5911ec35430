import { RepeatFilter } from "../../../common/repeat-filter.ts";
import type { Clock } from "./clock.ts";
import type { WorkMonitor } from "./work-monitor.ts";

/** The logger interface, a subset of pino's. Put variable data in `fields` and a fixed text in `message`. */
export type Log = {
  debug: (fields: object, message: string) => void;
  info: (fields: object, message: string) => void;
  warn: (fields: object, message: string) => void;
  error: (fields: object, message: string) => void;
  /** `RepeatedWork` reports to this monitor, so that no loop can log a failure without reporting it. Only `serve` sets it. */
  reportsTo?: WorkMonitor | undefined;
};

/** A logger that discards everything, for tests and one-shot commands. */
export const silentLog: Log = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
};

/** Returns a log that writes each error message at most once a minute, for work that is retried many times a second. */
export function withoutRepeatedErrors(log: Log, clock: Clock): Log {
  const repeats = new RepeatFilter(60_000);
  return {
    reportsTo: log.reportsTo,
    debug: (fields, message) => log.debug(fields, message),
    info: (fields, message) => log.info(fields, message),
    warn: (fields, message) => log.warn(fields, message),
    error: (fields, message) => {
      if (repeats.allows(message, clock.nowMs())) log.error(fields, message);
    },
  };
}
