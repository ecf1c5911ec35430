/** Identifies a disk for the technician who has to find it, such as `serial Z1X2 at pci-0000:00:1f.2-ata-3`. */
export function diskLabel({ serial, path }: { serial?: string; path?: string }): string {
  return `serial ${serial ?? "unknown"}${path === undefined ? "" : ` at ${path}`}`;
}
