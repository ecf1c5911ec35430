/** The possible reasons why a node stopped reporting, for each power state. */
export const silenceCauses = {
  unknown: "it is powered off, has crashed, or is disconnected from the network",
  on: "it has crashed or is disconnected from the network",
  off: "it is powered off",
} as const;

export const powerOnAdvice = "power the node on again; it boots automatically";
