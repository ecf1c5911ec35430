import type { Config } from "../../state/config/config.ts";
import type { LoaderKind } from "../../state/model/arch.ts";
import type { BootIdentity } from "../../state/model/boot-identity.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { LeaseTable } from "./leases.ts";
import type { UuidSightings } from "../../state/model/uuid-sightings.ts";

/** What of the head's configuration tells a machine what to boot. */
export type BootSite = Pick<Config, "address" | "unknownMachines" | "raspberryPiDirectory"> & {
  /** Which loader a node is given, or a machine that is none. */
  loaderFor: (node: ClusterNode | undefined) => LoaderKind;
  /** Returns whether a node has `boot: local`. */
  bootsLocally?: (node: ClusterNode) => boolean;
  urls: BootUrls;
};

/** What of the head's configuration DHCP answers with. */
export type DhcpSite = BootSite &
  Pick<Config, "networks" | "authoritative" | "options" | "management"> &
  Partial<Pick<Config, "switches">>;

/** Where the head's HTTP server has things; the composition root knows. */
export type BootUrls = {
  /** By HTTP, a URL. The machine's identity is in it, so the fetch is known as its. */
  loader: (machine: BootIdentity, file: string) => string;
  /** By TFTP, a path. */
  loaderPath: (machine: BootIdentity, file: string) => string;
  script: (machine: BootIdentity) => string;
};

/** All that a decision looks at besides the request and the time. */
export type DhcpView = {
  directory: Directory;
  leases: LeaseTable;
  sightings: UuidSightings;
  site: DhcpSite;
};
