import { clipped } from "../../lib/limits.ts";
import type { Page } from "./page.ts";

const pageSize = 25;
const maxLines = 20;

export const historyPage: Page = {
  path: "/history",
  role: "viewer",
  section: "History",
  isSlow: true,
  view: async ({ useCases, values, caller }) => {
    const before = /^\d{1,9}$/.test(values("before")) ? Number(values("before")) : undefined;
    const entries = await useCases.cluster.history(pageSize + 1, { before, caller });
    const changes = entries.slice(0, pageSize).map(({ lines, ...entry }) => ({
      ...entry,
      lines: lines.slice(0, maxLines).map((line) => clipped(line, 400)),
      more: Math.max(0, lines.length - maxLines),
      before: entry.number - 1,
    }));
    const older = entries.length > pageSize ? changes.at(-1)?.number : undefined;
    const hasNewer = before !== undefined;
    const data = { changes, older, hasNewer, isPaged: hasNewer || older !== undefined };
    return { template: "history", title: "History", data };
  },
};
