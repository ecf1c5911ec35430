import { clipped } from "../../lib/limits.ts";
import { namesText } from "../../model/names-text.ts";
import type { ImageResponse } from "../../model/responses.ts";
import type { Page } from "./page.ts";

export const imagesPage: Page = {
  path: "/images",
  role: "viewer",
  section: "Images",
  isSlow: true,
  view: async ({ services }) => {
    const byName = Map.groupBy(await services.images.list(), ({ name }) => name);
    const images = [...byName].map(([name, versions]) => ({
      name,
      canRollBack: versions.length > 1,
      versions: versions.toSorted((a, b) => b.builtAtMs - a.builtAtMs).map(versionRow),
    }));
    return {
      template: "images",
      title: "Images",
      data: { images, unreadable: services.images.unreadable() },
    };
  },
};

function versionRow({ users, ...image }: ImageResponse): object {
  const chosenBy = [
    ...(users.site ? ["site default"] : []),
    ...users.groups.map((group) => `@${group}`),
    ...(users.nodes.length > 0 ? [namesText(users.nodes)] : []),
  ];
  return {
    ...image,
    reference: `${image.name}@${image.version}`,
    chosenBy: clipped(chosenBy.join(", "), 120),
    running: users.running.length,
  };
}
