import type { KeyedProblem } from "../../state/model/node-condition.ts";
import type { ServiceResponse } from "../../state/model/responses/services.ts";

/** Returns what an administrator must know about a service. Each problem has its own key, so that one does not hide another. */
export function serviceProblems(service: ServiceResponse): KeyedProblem[] {
  const { name, state, problem } = service;
  const key = `service ${name}`;
  return [
    ...(state === "down" ? [{ key: `${key} down`, text: outageText(service) }] : []),
    ...(problem === undefined
      ? []
      : [{ key, text: `the service ${name}: ${problem}`, severity: state === "stopped" ? 1 : 0 }]),
  ];
}

export function outageText({ name, backends }: ServiceResponse): string {
  const byCause = Map.groupBy(backends, ({ state, detail }) =>
    state === "down" ? `down (${detail})` : state,
  );
  const counts = [...byCause].map(([cause, some]) => `${some.length} ${cause}`);
  return `the service ${name} has no working node: ${counts.join(", ") || "its range selects none"}`;
}
