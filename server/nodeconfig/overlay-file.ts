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
};
