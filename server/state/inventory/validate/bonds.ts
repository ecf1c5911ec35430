import { bondOptionErrors } from "../../model/settings/bond-options.ts";
import type { Bond } from "../../model/settings/settings.ts";
import type { Report } from "./report.ts";

/** Validates one bond. `ports` lists its members, from either `ports` or `pairs`. */
export function checkBond(
  bond: Bond,
  ports: readonly string[],
  path: readonly string[],
  report: Report,
): void {
  if (bond.ports !== undefined && bond.pairs !== undefined)
    report(path, "sets both ports and pairs; use only one");
  else if (ports.length === 0) report(path, "has no members; set ports or pairs");
  if (bond.lacpFallback !== undefined && bond.mode !== "802.3ad")
    report(
      [...path, "lacpFallback"],
      `is not supported in mode ${bond.mode ?? "active-backup"}, only in 802.3ad`,
    );
  for (const error of bondOptionErrors(bond, ports)) {
    report([...path, "options", ...error.path], error.message);
  }
}

/** A bond whose ports firmware cannot boot by: it does not speak LACP, and the switch lets nothing else through. */
export function isDeafToFirmware({ mode, lacpFallback }: Bond): boolean {
  return mode === "802.3ad" && lacpFallback !== true;
}
