import type { Command } from "commander";
import { foldNames } from "../../../../common/fold-names.ts";
import { formatBytes } from "../../../../common/sizes.ts";
import type { ImageResponse } from "../../../model/responses.ts";
import type { ImageUsers } from "../../../model/image.ts";
import { act, type CommandText, define } from "../../define.ts";
import { formatAge } from "../../../../common/time.ts";
import type { CliContext } from "../../run.ts";
import { type Column, renderTable } from "../../output/table.ts";

const text: CommandText = {
  summary: "list node images and their versions",
  description: `Lists the versions of node images in the image store, with their tags and with who uses them: the site, groups and nodes that name them, and nodes that run them. A node that names only an image boots its current version; NAME:TAG is what a tag names; NAME@VERSION, as printed here, pins one.`,
  examples: [
    ["provision list-images", "every version"],
    ["provision set-node n001 --image debian-13@20261122-3f9a1c04", "pin one of them"],
  ],
};

/** `provision list-images` */
export function addListImages(program: Command, context: CliContext): void {
  const command = define(program, "list-images", text);
  act(command, text, "reads", context, async (run) => {
    const answer = await run.head((head) => head.call("GET /api/images"));
    if (run.options.json === true) run.json(answer);
    else if (answer.images.length === 0) {
      run.terminal.err("no image yet; try: sudo provision build-image debian-13");
    } else run.terminal.out(renderTable(imageColumns(Date.now()), answer.images, run.terminal));
  });
}

function imageColumns(nowMs: number): readonly Column<ImageResponse>[] {
  return [
    { title: "IMAGE", value: (image) => `${image.name}@${image.version}` },
    {
      title: "TAGS",
      value: (image) => image.tags.join(" ") || "-",
      style: (image) => (image.current ? "green" : "dim"),
    },
    { title: "ARCH", value: (image) => image.architecture },
    { title: "KERNEL", value: (image) => image.kernelVersion, least: 10 },
    { title: "SIZE", value: (image) => formatBytes(image.bytes), align: "right" },
    {
      title: "IN RAM",
      value: ({ squashfsBytes: bytes }) => (bytes === undefined ? "-" : formatBytes(bytes)),
      align: "right",
    },
    { title: "BUILT", value: (image) => formatAge(image.builtAtMs, nowMs), align: "right" },
    { title: "USED BY", value: (image) => usersText(image.users), least: 10 },
  ];
}

function usersText({ site, groups, nodes, running }: ImageUsers): string {
  const users = [
    ...(site ? ["site"] : []),
    ...groups.map((name) => `@${name}`),
    ...(nodes.length === 0 ? [] : [foldNames(nodes)]),
    ...(running.length === 0 ? [] : [`running: ${foldNames(running)}`]),
  ];
  return users.join(" ") || "-";
}
