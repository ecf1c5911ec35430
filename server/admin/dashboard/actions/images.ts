import { parseArchitecture } from "../../../state/model/image-architecture.ts";
import type { Action } from "./action.ts";

export const imageActions: Readonly<Record<string, Action>> = {
  "promote-image": {
    route: "POST /api/v1/images/promote",
    verb: "Promote",
    subject: "reference",
    run: async (values, { useCases, author, dryRun }) => {
      const { lines } = await useCases.actions.promoteImage(
        { reference: values("reference"), dryRun },
        author,
      );
      return { lines, failed: [], notes: ["Nodes load this version at their next boot."] };
    },
  },
  "rollback-image": {
    route: "POST /api/v1/images/rollback",
    verb: "Roll back",
    subject: "name",
    carries: ["architecture"],
    run: async (values, { useCases, author, dryRun }) => {
      const architecture = parseArchitecture(values("architecture"));
      const request = { name: values("name"), ...(architecture && { architecture }), dryRun };
      const { lines } = await useCases.actions.rollbackImage(request, author);
      return { lines, failed: [], notes: ["Nodes load this version at their next boot."] };
    },
  },
  "remove-image": {
    route: "DELETE /api/v1/images/:reference",
    verb: "Remove",
    subject: "reference",
    isDestructive: true,
    run: async (values, { useCases, author, dryRun }) => {
      const { lines } = await useCases.actions.removeImage(
        { reference: values("reference"), dryRun },
        author,
      );
      return { lines: lines.map((line) => `${line}: removed`), failed: [] };
    },
  },
};
