import { systemClock as clock } from "../../base/lib/clock.ts";
import { bootIdTimestamp } from "../../netboot/boot/boot-id.ts";
import type { Credentials } from "../../netboot/boot/credentials.ts";
import type { RefusalLog } from "../../netboot/tracker/refusal-log.ts";
import type { JobRulesTable } from "../../state/store/job-rules-table.ts";
import { Identities, type IdentitiesDeps } from "./identities.ts";

type Deps = Pick<IdentitiesDeps, "directory" | "nodeTables"> & {
  credentials: Credentials;
  jobRules: JobRulesTable;
  refusals: RefusalLog;
};

export function createIdentities({
  directory,
  nodeTables,
  credentials,
  jobRules,
  refusals,
}: Deps): Identities {
  return new Identities({
    directory,
    nodeTables,
    secretOf: (text) => credentials.tpmSecret(text),
    isKexec: (node, bootId) => jobRules.of(node.id).rebooting?.kexec?.atMs === bootIdTimestamp(bootId),
    refuse: refusals.record,
    clock,
  });
}
