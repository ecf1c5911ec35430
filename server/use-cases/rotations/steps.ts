import type { Clock } from "../../lib/clock.ts";
import type { RotatedSecret, Rotation, RotationStep } from "../../model/rotation.ts";
import { newMungeKey } from "../../slurm/munge-key.ts";
import { usingNextKey, withNextKey, withoutFormerKeys } from "../../trust/gossip-keys.ts";
import type { UseCaseDeps } from "../deps.ts";

export type StepDeps = Pick<UseCaseDeps, "directory" | "inventory" | "registry" | "rotationStore" | "slurm">;

/** `apply` is the head's part of a step. It runs again if the head stops before it has recorded the step, so it must be repeatable. */
export type Step = { name: RotationStep; text: string; apply: (rotation: Rotation) => Promise<void> };

export type StepTable = Readonly<Record<RotatedSecret, readonly [Step, ...Step[]]>>;

/** Returns the steps that replace each secret. After every step, nodes that have taken it work with nodes that have not. */
export function stepTable(deps: StepDeps, clock: Clock): StepTable {
  const { directory, inventory, registry, rotationStore, slurm } = deps;
  return {
    "host-key": [
      {
        name: "announce",
        text: "all nodes add the new keys to their known hosts",
        apply: ({ nodeIds }) =>
          inventory.exclusive(({ makeSshHostKey }) =>
            rotationStore.prepareHostKeys(
              nodeIds.flatMap((id) => directory.byId(id) ?? []),
              makeSshHostKey,
            ),
          ),
      },
      {
        name: "switch",
        text: "the nodes install their new keys and reload the SSH server",
        apply: () =>
          inventory.replaceHostKeys(
            new Map(rotationStore.hostKeyChanges().map(({ machineId, next }) => [machineId, next])),
          ),
      },
      {
        name: "retire",
        text: "all nodes remove the old keys from their known hosts",
        apply: () => rotationStore.forgetHostKeys(),
      },
    ],
    "gossip-key": [
      {
        name: "announce",
        text: "members also accept the new key",
        apply: () => registry.changeGossipKeys(withNextKey, clock.nowMs()),
      },
      {
        name: "switch",
        text: "members send with the new key",
        apply: () => registry.changeGossipKeys(usingNextKey, clock.nowMs()),
      },
      {
        name: "retire",
        text: "members refuse the old key",
        apply: () => registry.changeGossipKeys(withoutFormerKeys, clock.nowMs()),
      },
    ],
    // munged has one key, which it reads when it starts, so the old and the new key cannot overlap.
    "munge-key": [
      {
        name: "switch",
        text: "the controller, and then munged and slurmd on the nodes, restart with the new key",
        apply: async () => {
          if (slurm.setup !== undefined) await slurm.save({ ...slurm.setup, mungeKey: newMungeKey() });
        },
      },
    ],
    // The old authority signs the new one, so members accept new certificates without an announcement.
    authority: [
      {
        name: "switch",
        text: "members get certificates from the new authority",
        apply: () => registry.replaceAuthority(),
      },
      {
        name: "retire",
        text: "members refuse certificates from the old authority",
        apply: () => registry.distrustFormerAuthority(),
      },
    ],
  };
}
