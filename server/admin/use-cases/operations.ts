import type { z } from "zod";
import { bmcOperations } from "../../nodes/bmc/operations.ts";
import { bootOnceOperations } from "../../nodes/boot-once/operations.ts";
import { discoveryOperations } from "../../nodes/discovery/operations.ts";
import { diskOperations } from "../../nodes/disks/operations.ts";
import { healthOperations } from "../../nodes/health/operations.ts";
import { imageOperations } from "../../nodes/image/operations.ts";
import { powerOperations } from "../../nodes/power/operations.ts";
import { rackCheckOperations } from "../../nodes/rack-check/operations.ts";
import { rolloutOperations } from "../../nodes/rollouts/operations.ts";
import { rotationOperations } from "../../nodes/rotations/operations.ts";
import { tpmOperations } from "../../nodes/tpm/operations.ts";
import type { Operation, ResponseKind } from "../../state/model/operation.ts";
import type { OperationResponses } from "../../state/model/responses/operations.ts";
import { serviceOperations } from "../../workload/balancer/operations.ts";
import { jobOperations } from "../../workload/jobs/operations.ts";
import { slurmOperations } from "../../workload/slurm/operations.ts";
import { notificationOperations } from "../notifications/operations.ts";

/** The operations of all features, by route. */
export const operations = {
  ...bmcOperations,
  ...bootOnceOperations,
  ...discoveryOperations,
  ...diskOperations,
  ...healthOperations,
  ...imageOperations,
  ...jobOperations,
  ...notificationOperations,
  ...powerOperations,
  ...rackCheckOperations,
  ...rolloutOperations,
  ...rotationOperations,
  ...serviceOperations,
  ...slurmOperations,
  ...tpmOperations,
};

export type OperationKey = keyof typeof operations;
export type RequestOf<Key extends OperationKey> = z.output<(typeof operations)[Key]["request"]>;
export type ResponseOf<Key extends OperationKey> = z.output<
  OperationResponses[(typeof operations)[Key]["response"]]
>;

/** The use cases that the operations need: the intersection of their `Deps`. */
export type OperationDeps = (typeof operations)[OperationKey]["run"] extends (
  request: never,
  deps: infer Deps,
  caller: never,
) => unknown
  ? Deps
  : never;

export type AnyOperation = Operation<object, ResponseKind, OperationDeps>;

export const operationList = Object.entries<AnyOperation>(operations) as [OperationKey, AnyOperation][];
