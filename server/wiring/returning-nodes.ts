import type { StorageReport } from "../../common/contract.ts";
import type { UseCaseDeps } from "../admin/use-cases/deps.ts";
import type { NicRecord } from "../nodes/nics/record.ts";
import type { NodeRecords } from "../state/inventory/inventory.ts";
import type { HardwareRecord } from "../state/model/health.ts";
import type { JobRules } from "../state/model/job-rules.ts";
import type { SeenAddresses } from "../state/model/node-addresses.ts";
import type { RecoveryRecord } from "../state/model/recovery.ts";
import type { InitrdRecord } from "../state/model/small-initrd.ts";
import type { MemberBinding } from "../state/model/trust.ts";

type Deps = Pick<
  UseCaseDeps,
  | "addresses"
  | "credentials"
  | "exchanges"
  | "identities"
  | "initrds"
  | "jobRules"
  | "nodeChecks"
  | "nodeNics"
  | "oneTimeOrders"
  | "recoveryHistory"
  | "registry"
  | "storage"
  | "tracker"
  | "wipeOrders"
>;

/** Connects the inventory to the objects that hold a copy of the nodes' records in memory. */
export function nodeRecordsOf(deps: Deps): NodeRecords {
  const { tracker, nodeChecks, nodeNics } = deps;
  return {
    flush: async () => {
      for (const writer of [tracker, nodeChecks, nodeNics]) await writer.flush();
    },
    lastBootOf: (node) => ({
      state: tracker.stateOf(node),
      boot: tracker.lastBootOf(node),
      image: tracker.bootFactsOf(node).image,
    }),
    restore: (node, records) => {
      const { session, secret } = records;
      deps.jobRules.restore(node.id, records.job_rules as JobRules | undefined);
      deps.recoveryHistory.restore(node, records.node_recovery as RecoveryRecord | undefined);
      nodeNics.restore(node, records.node_nics as NicRecord | undefined);
      nodeChecks.restore(node, records.expected_hardware as HardwareRecord | undefined);
      if (records.isRevoked) deps.identities.dropEnrolment(node);
      if (session === undefined) return;
      // The orders of the former ID may still be in memory, and would erase data long after they were given.
      deps.wipeOrders.forget(node.id);
      deps.oneTimeOrders.forget(node.id);
      tracker.restore(node, session.lastBoot);
      if (secret) deps.credentials.restore({ ...secret, nodeId: node.id });
      if (records.member_keys) deps.registry.restore(records.member_keys as MemberBinding);
      if (records.node_exchanges) deps.exchanges.restore(node);
      if (records.node_addresses) deps.addresses.restore(node, records.node_addresses as SeenAddresses);
      if (records.node_initrds) deps.initrds.restore(node, records.node_initrds as InitrdRecord);
      if (records.node_storage) deps.storage.restore(node, records.node_storage as StorageReport);
    },
  };
}
