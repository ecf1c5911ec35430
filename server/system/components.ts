import { AppError, messageOf } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import type { ComponentStatus } from "../model/responses/head.ts";
import type { InterfaceProperty } from "./interface-monitor.ts";

/** `stop` also releases whatever a failed `start` left open. */
export type Lifecycle = { start: () => Promise<void>; stop: () => Promise<void> };

const unseen = ["api", "listener", "metrics", "rack", "interface", "tracker", "loaders"] as const;

type Unseen = (typeof unseen)[number];

/** A long-running component of the head. */
export type Component = Lifecycle & {
  name: ComponentStatus["name"] | Unseen;
  /** For `boundToInterface`: the component is also restarted when one of these properties changes. */
  reads?: readonly InterfaceProperty[];
  /** In place of `stop` when a later component could not start: what a head before had running for nodes goes on. */
  leave?: () => Promise<void>;
  /** What `status` says of it besides its state; absent: it is not shown. `state`, where it knows better than whether it was started. */
  status?: () => Pick<ComponentStatus, "detail"> & Partial<Pick<ComponentStatus, "counters" | "state">>;
  /** Absent: it is always shown. */
  isShown?: () => boolean;
};

/** Starts components in order and stops them in reverse order. */
export class Components {
  readonly #components: readonly Component[];
  readonly #log: Log;
  readonly #states = new Map<string, ComponentStatus["state"]>();
  #hasStarted = false;

  constructor(components: readonly Component[], log: Log) {
    this.#components = components;
    this.#log = log;
  }

  /** Starts all components, or none. @throws the error of the component that failed, prefixed with its name */
  async start(closeCore: () => Promise<void>): Promise<void> {
    const started: Component[] = [];
    for (const { name } of this.#components) this.#states.set(name, "starting");
    for (const component of this.#components) {
      try {
        started.push(component);
        await component.start();
        this.#states.set(component.name, "running");
      } catch (error) {
        await this.#stop(started, (each) => each.leave?.() ?? each.stop());
        await closeCore();
        throw error instanceof AppError ? named(component.name, error) : error;
      }
    }
    this.#hasStarted = true;
  }

  /** True once every component has started. */
  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  async stop(): Promise<void> {
    await this.#stop(this.#components);
  }

  /** Returns the status of each visible component in reverse start order, which lists the boot protocols first. */
  statuses(): ComponentStatus[] {
    return this.#components.toReversed().flatMap(({ name, status, isShown }) => {
      if (status === undefined || isShown?.() === false || isUnseen(name)) return [];
      const state = this.#states.get(name) ?? "stopped";
      // A component knows its own state only after it has started.
      return [{ name, state, counters: {}, ...status(), ...(state === "running" ? {} : { state }) }];
    });
  }

  async #stop(
    components: readonly Component[],
    end = (component: Component) => component.stop(),
  ): Promise<void> {
    for (const component of components.toReversed()) {
      try {
        await end(component);
      } catch (error) {
        this.#log.error(
          { part: component.name, error: messageOf(error) },
          "component did not shut down cleanly",
        );
      }
      this.#states.set(component.name, "stopped");
    }
  }
}

function isUnseen(name: Component["name"]): name is Unseen {
  return unseen.some((each) => each === name);
}

function named(name: string, error: AppError): AppError {
  return new AppError(error.code, `${name}: ${error.message}`, {
    faults: error.faults,
    cause: error,
    ...(error.hint === undefined ? {} : { hint: error.hint }),
  });
}

/** Flattens `{ dropped: { truncated: 2 } }` to `{ "dropped.truncated": 2 }`. */
export function flatCounters(
  counters: Readonly<Record<string, number | Readonly<Record<string, number>>>>,
): ComponentStatus["counters"] {
  const flat = Object.entries(counters).flatMap(([name, value]) =>
    typeof value === "number"
      ? [[name, value]]
      : Object.entries(value).map(([inner, count]) => [`${name}.${inner}`, count]),
  );
  return Object.fromEntries(flat) as ComponentStatus["counters"];
}

/** Adds up counters of the same name. */
export function sumCounters(each: readonly ComponentStatus["counters"][]): ComponentStatus["counters"] {
  const sum: Record<string, number> = {};
  for (const counters of each) {
    for (const [name, count] of Object.entries(counters ?? {})) sum[name] = (sum[name] ?? 0) + count;
  }
  return sum;
}
