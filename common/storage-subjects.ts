// A node reports the problems of an array as refusals with these subjects, because an older head would reject new fields.

/** The subject for an array that lacks a member or a spare. */
export function disksSubject(array: string): string {
  return `disks of array ${array}`;
}

/** The subject for an array whose parity does not match its data. */
export function paritySubject(array: string): string {
  return `parity of array ${array}`;
}

/** The description of a disk's contents starts with this text if the node has set the disk up. */
export const ownContent = "this node's arrays or file systems";

/** Identifies a disk for the technician who has to find it, such as `serial Z1X2 at pci-0000:00:1f.2-ata-3`. */
export function diskLabel({ serial, path }: { serial?: string; path?: string }): string {
  return `serial ${serial ?? "unknown"}${path === undefined ? "" : ` at ${path}`}`;
}
