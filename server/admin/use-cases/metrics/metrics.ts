import type { UseCaseDeps } from "../deps.ts";
import type { ProblemList } from "../problems.ts";

/** Provides the Prometheus metrics. Counters start at zero when the head starts. */
export class MetricsUseCases {
  readonly #deps: UseCaseDeps;
  readonly #problems: ProblemList;
  #render: Promise<() => Promise<string>> | undefined;
  #scrape: Promise<string> | undefined;

  constructor(deps: UseCaseDeps, problems: ProblemList) {
    this.#problems = problems;
    this.#deps = deps;
  }

  /** Starts counting boot events. */
  async start(): Promise<void> {
    await this.#collector();
  }

  /** Returns all metrics in Prometheus's text format. Concurrent calls share one rendering. */
  scrape(): Promise<string> {
    this.#scrape ??= this.#collector()
      .then((render) => render())
      .finally(() => (this.#scrape = undefined));
    return this.#scrape;
  }

  /** Loads the library on first use, so that a command that opens the database starts without it. */
  #collector(): Promise<() => Promise<string>> {
    this.#render ??= import("./collector.ts").then(({ startCollector }) =>
      startCollector(this.#deps, this.#problems),
    );
    return this.#render;
  }
}
