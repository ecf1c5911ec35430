/** The identifiers by which the head selects the microcode and the drivers of a node's small initrd. */
export type HardwareIdentifiers = {
  /** The vendor, family, model and stepping of each kind of x86 CPU, as in /proc/cpuinfo: `GenuineIntel-6-85-7`. */
  cpus: readonly string[];
  /** The module aliases of the devices on `reportedBuses`, such as `virtio:d00000001v00001AF4`. */
  devices: readonly string[];
};

/**
 * Returns the buses whose devices a node with these x86 CPUs reports. A driver for any other bus is in every initrd. That includes the
 * platform drivers of an arm64 board, which depend on each other in ways that no index shows.
 */
export function reportedBuses(cpus: readonly string[]): string[] {
  return ["pci", "usb", "virtio", "vmbus", "xen", "pcmcia", ...(cpus.length > 0 ? ["acpi", "platform"] : [])];
}

export const identifierLimits = {
  cpus: { count: 8, pattern: /^[\w-]{1,64}$/ },
  devices: { count: 512, pattern: /^[ -~]{1,256}$/ },
} as const;
