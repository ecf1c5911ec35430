import { z } from "zod";
import { operation } from "../../state/model/operation.ts";
import { wipeRequestSchema } from "../../state/model/requests.ts";
import type { DiskWipeUseCases } from "./use-cases.ts";

export const diskOperations = {
  "POST /api/v1/nodes/:name/wipe-disks": operation({
    summary: "Request or cancel wiping a node's disks at its next boot",
    role: "admin",
    request: wipeRequestSchema.omit({ node: true }).extend({ name: z.string() }),
    response: "wipe",
    run: ({ name, ...fields }, { diskWipes }: { diskWipes: DiskWipeUseCases }) =>
      diskWipes.request({ node: name, ...fields }),
    history: ({ name: node, cancel }) => {
      const attempt = `${cancel === true ? "cancel wiping" : "wipe"} disks of ${node}`;
      return {
        attempt,
        summary: ({ disks }) =>
          disks.length === 0 ? attempt : `${attempt}: ${disks.map(({ name }) => name).join(", ")}`,
      };
    },
  }),
};
