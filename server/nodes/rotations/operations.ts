import { operation } from "../../state/model/operation.ts";
import { rotationRequestSchema, secretNames } from "../../state/model/rotation.ts";
import type { RotationUseCases } from "./rotations.ts";

export const rotationOperations = {
  "POST /api/v1/rotations": operation({
    summary: "Start to replace a secret on the head and on all nodes, or force a rotation that is running",
    role: "admin",
    request: rotationRequestSchema,
    response: "rotationStart",
    run: (request, { rotations }: { rotations: RotationUseCases }, { author }) =>
      rotations.begin(request, author),
    history: ({ secret, range, force = false }) => {
      const what = `the rotation of ${secretNames[secret]}${range === undefined ? "" : ` of ${range}`}`;
      return {
        attempt: `start ${what}`,
        summary: ({ continues }) =>
          continues && !force ? undefined : `${force ? "force" : "start"} ${what}`,
      };
    },
  }),
};
