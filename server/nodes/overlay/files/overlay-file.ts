import type { LiveFile } from "../../../../common/updates.ts";

/** One file that a node gets of its own. */
export type OverlayFile = {
  /** `root`: laid onto the node's root by the initrd. `initrd`: for the initrd itself, gone when the root takes over. */
  place: "root" | "initrd";
  /** Absolute, as the node will have it: `/etc/hosts`. */
  path: string;
  mode: number;
  content: Uint8Array;
  /** A symbolic link to this; `content` is empty. */
  link?: string;
  /** Never shown by a command, never logged. */
  secret: boolean;
  /** Running nodes receive its changes. Other files wait for a reboot. */
  live?: true;
} & Pick<LiveFile, "owner" | "reload" | "starts" | "source">;

export function publicFile(path: string, content: Uint8Array): OverlayFile {
  return { place: "root", path, mode: 0o644, content, secret: false };
}

export function textFile(path: string, text: string): OverlayFile {
  return publicFile(path, Buffer.from(text));
}

export function symbolicLink(path: string, link: string): OverlayFile {
  return { ...publicFile(path, new Uint8Array()), link };
}

/** Returns the link that starts a systemd unit at boot. */
export function enablingLink(unit: string): OverlayFile {
  return symbolicLink(
    `/etc/systemd/system/multi-user.target.wants/${unit}`,
    `/usr/lib/systemd/system/${unit}`,
  );
}
