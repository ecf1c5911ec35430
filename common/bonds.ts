/** This file lists the bonds with which a node has booted, as JSON. It exists only if the node has any. */
export const bondsFile = "/etc/provision/bonds.json";

export type ConfiguredBond = {
  name: string;
  mode: string;
  ports: readonly string[];
  /** Set if the settings ask for ARP monitoring, but the bond has no target. */
  lacksTarget?: true;
  /** `arguments` start the bond's guard (agent/native/bond-guard). */
  guard?: { arguments: readonly string[]; monitorsHead: boolean };
};

/** These NICs have an internal switch, which may drop frames that come from the NIC's own MAC address. */
export const pruningDrivers = /^(?:i40e|ice|mlx4_\w+|.*vf)$/;
