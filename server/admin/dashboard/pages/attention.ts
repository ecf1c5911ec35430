import { foldNames } from "../../../../common/fold-names.ts";
import { clipped } from "../../../base/lib/limits.ts";
import type { ComponentStatus } from "../../../state/model/responses/head.ts";
import type { ImageResponse } from "../../../state/model/responses/images.ts";
import type { RackNode, RackSnapshot } from "../../use-cases/rack.ts";
import { countText, pathWith } from "../text.ts";

const severities = ["failed", "degraded", "reminder"] as const;

type Item = {
  state: (typeof severities)[number];
  subject: string;
  text: string;
  href: string;
  sinceMs?: number;
};

const maxItems = 8;
/** More nodes than this are counted instead of named. */
const maxNamed = 40;

/** Returns what needs an administrator: the head's components first, then nodes, grouped by their issue, then images. */
export function attention(
  { nodes, parts, serviceProblems }: RackSnapshot,
  images: readonly ImageResponse[],
): {
  items: Item[];
  count: number;
  more: number;
} {
  const byIssue = new Map<string, RackNode[]>();
  for (const node of nodes) {
    for (const issue of new Set(node.issues)) {
      const members = byIssue.get(issue);
      if (members === undefined) byIssue.set(issue, [node]);
      else members.push(node);
    }
  }
  const issues = [...byIssue]
    .map(([issue, members]) => ({ issue, members, rank: rankOf(members) }))
    .sort((a, b) => a.rank - b.rank || b.members.length - a.members.length);
  const components = [
    ...parts
      .filter(({ name, state }) => name !== "frontend" && state !== "running" && state !== "starting")
      .map(componentItem),
    ...serviceProblems.map(({ text }): Item => ({
      state: "degraded",
      subject: "HTTP front end",
      text: clipped(text, 200),
      href: "/services",
    })),
  ];
  const updates = images.flatMap(({ name, outdated }): Item[] =>
    outdated === undefined
      ? []
      : [{ state: "reminder", subject: `Image ${name}`, text: outdated.message, href: "/images" }],
  );
  const shown = issues.slice(0, maxItems);
  return {
    items: [
      ...components,
      ...shown.map(({ issue, members, rank }) => nodeItem(issue, members, severities[rank] ?? "reminder")),
      ...updates,
    ],
    count: components.length + issues.length + updates.length,
    more: issues.length - shown.length,
  };
}

/** Returns the index of an issue's severity. An issue that a healthy node can have is only a reminder. */
function rankOf(members: readonly RackNode[]): number {
  if (members[0]?.state === "failed") return 0;
  return members.every(({ state }) => state === "degraded") ? 1 : 2;
}

function componentItem({ name, state, detail }: ComponentStatus): Item {
  return {
    state: state === "degraded" ? "degraded" : "failed",
    subject: `Service ${name}`,
    text: clipped(`${state}: ${detail}`, 200),
    href: "/services",
  };
}

function nodeItem(issue: string, members: readonly RackNode[], state: Item["state"]): Item {
  const range = members.length > maxNamed ? "" : foldNames(members.map(({ name }) => name));
  return {
    state,
    subject: range === "" || range.length > 60 ? countText(members.length, "node") : range,
    text: clipped(issue, 200),
    href:
      members.length === 1
        ? `/nodes/${range}`
        : pathWith("/nodes", range === "" ? { issue: issue.slice(0, 200) } : { range }),
    ...(state === "failed"
      ? { sinceMs: members.reduce((last, { sinceMs }) => Math.max(last, sinceMs), 0) }
      : {}),
  };
}
