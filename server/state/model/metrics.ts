import type { ComponentStatus } from "./responses/head.ts";

export type Labels = Readonly<Record<string, string>>;

export type Sample = readonly [value: number, labels?: Labels];

/** A metric whose values are read from the head's state at each scrape. A name that ends in `_total` is a counter. */
export type Family<Source> = {
  name: `provision_${string}`;
  help: string;
  samples: (source: Source) => readonly Sample[];
};

export type ComponentFamily = Family<readonly ComponentStatus[]>;

/** Returns a sample for each counter of the matching components whose name matches. Named groups become labels. */
export function counterSamples(
  statuses: readonly ComponentStatus[],
  component: RegExp,
  counter: RegExp,
): Sample[] {
  return statuses.flatMap((status) => {
    const owner = component.exec(status.name);
    if (owner === null) return [];
    return Object.entries(status.counters).flatMap(([name, value]): Sample[] => {
      const match = counter.exec(name);
      return match === null ? [] : [[value, { ...owner.groups, ...match.groups }]];
    });
  });
}

/** Returns a function that gives counters of the matching components in `provision status` a Prometheus name. */
export function countersOf(component: RegExp) {
  return (name: ComponentFamily["name"], help: string, counter: RegExp): ComponentFamily => ({
    name,
    help,
    samples: (statuses) => counterSamples(statuses, component, counter),
  });
}
