import { z } from "zod";

/** The system software in an image that determines which configuration files the head renders for a node. */
export const imageSystemSchema = z.object({
  networkRenderer: z
    .enum(["networkd", "networkmanager", "ifupdown", "none"])
    .describe("The default of the setting network.renderer"),
  timeService: z.enum(["timesyncd", "chrony", "none"]),
  ssh: z.boolean().describe("Whether the image has an SSH server"),
  selinux: z.boolean().describe("Whether the distribution uses SELinux, which nodes then turn off"),
});

export type ImageSystem = z.output<typeof imageSystemSchema>;

/** Returns notes for the administrator about an image's limitations, such as a missing SSH server. */
export function systemNotes({ networkRenderer, timeService, ssh, selinux }: ImageSystem): string[] {
  return [
    ...(selinux
      ? ["nodes boot this image with SELinux off (selinux=0), because its files have no labels"]
      : []),
    ...(networkRenderer === "none"
      ? ["the image has no network manager, so the initrd sets up all interfaces"]
      : []),
    ...(timeService === "none"
      ? ["the image has neither chrony nor systemd-timesyncd, so a node's clock is set only when it boots"]
      : []),
    ...(ssh ? [] : ["the image has no SSH server; install openssh-server to log in to its nodes"]),
  ];
}

/** The Node.js that runs the agent and Provision's other programs on a node. */
export const runtimePlace = "/usr/lib/provision/node";

/** Images of releases before 0.7.0 have the runtime here. In later ones, this is the site's Node.js or a script. */
export const earlierRuntimePlace = "/usr/local/bin/node";
