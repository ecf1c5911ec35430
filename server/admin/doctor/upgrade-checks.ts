import { naturalOrder } from "../../../common/natural-order.ts";
import { provisionVersion } from "../../paths.ts";
import { type Check, warn } from "../../state/model/check.ts";
import type { StatusResponse, UpgradeStep } from "../../state/model/responses/head.ts";
import type { HeadsResponse } from "../../state/model/responses/heads.ts";

type Facts = {
  status?: Pick<StatusResponse, "version">;
  heads?: Pick<HeadsResponse, "members" | "self"> | undefined;
  upgradeSteps?: readonly UpgradeStep[];
};

/** Names the steps that remain after an upgrade. Only a head that runs the new release can find those of the nodes. */
export function upgradeChecks({ status, heads, upgradeSteps = [] }: Facts): Check[] {
  const checks: Check[] = [];
  const members = heads?.members ?? [];
  // On a standby, the status is that of the active head.
  const running = members.find(({ name }) => name === heads?.self)?.version ?? status?.version;
  if (running !== undefined && running !== provisionVersion) {
    const message = `the head runs ${running}, but ${provisionVersion} is installed`;
    checks.push(
      warn("head release", message, "systemctl restart provision, then run provision doctor again"),
    );
  }
  const versions = members.flatMap(({ version }) => version ?? []);
  const newest = versions.toSorted(naturalOrder).at(-1);
  const older = members.filter(({ version = newest }) => version !== newest).map(({ name }) => name);
  if (older.length > 0) {
    const hint = `install ${newest} there before you reboot a node; if that head is active, first run provision head handover`;
    checks.push(warn("old heads", `an earlier release still runs on ${older.join(" and ")}`, hint));
  }
  return [...checks, ...upgradeSteps.map(({ name, message, hint }) => warn(name, message, hint))];
}
