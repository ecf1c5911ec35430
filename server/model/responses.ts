import type { BondReport, Hardware, Load, NodeProblem, StorageReport } from "../../common/contract.ts";
import type { ErrorDetail, Reason, ValidationError } from "../lib/errors.ts";
import type { LoaderKind } from "./arch.ts";
import type { BootEvent } from "./boot-event.ts";
import type { ImageArchitecture } from "./image-architecture.ts";
import type { ImageUsers, ImageVersion, UnreadableImage } from "./image.ts";
import type { NodeJobsResponse } from "./job-rules.ts";
import type { NodeUpdates } from "./node-updates.ts";
import type { DiscoveredMachine, Group, Lease } from "./node.ts";
import type { Phase } from "./phase.ts";
import type { Settings } from "./settings/settings.ts";

// Values that the services return and the API sends as JSON (see api/routes.ts). Fields ending in `Ms` are milliseconds;
// timestamps count from 1970.

/** The body of an error response outside `/api/v1`. Its HTTP status follows from `code` (lib/errors.ts). */
export type ProblemResponse = {
  code: string;
  message: string;
  faults: readonly ErrorDetail[];
  hint?: string;
};

/** The body of an error response below `/api/v1` (RFC 9457). */
export type ProblemDetails = {
  type: string;
  title: string;
  status: number;
  detail: string;
  code: string;
  hint?: string;
  reason?: Reason;
  errors: readonly ValidationError[];
};

/** The base URL of the REST API and the dashboard, or the reason why their TCP port could not be opened. */
export type ListenerStatus = { url: string } | { problem: string };

/** A copy of the database, secrets included, in the state directory. The caller deletes it. */
export type SnapshotResponse = { file: string };

export type NodesResponse = { nodes: readonly NodeResponse[] };
export type OriginsResponse = { nodes: readonly NodeOriginsResponse[] };
export type NodeOriginsResponse = { name: string; values: readonly OriginResponse[] };
export type GroupsResponse = { groups: readonly GroupResponse[] };
/** `faults` lists the stored values that are not valid under the current configuration. */
export type CheckResponse = { faults: readonly ErrorDetail[]; problems?: readonly StoredProblem[] };

/** Stored data that is damaged, cannot be written, or is from a newer version. */
export type StoredProblem = { subject: "database" | "image store"; message: string; hint: string };
export type LeasesResponse = { leases: readonly LeaseResponse[] };
export type DiscoveredResponse = { machines: readonly DiscoveredMachineResponse[] };
export type ImagesResponse = { images: readonly ImageResponse[]; unreadable?: readonly UnreadableImage[] };
export type ImageResponse = ImageVersion & { users: ImageUsers };
export type EventsResponse = { events: readonly EventResponse[] };

/** A DHCP option in text form. `name` is the option's number if the option has no name. */
export type OptionResponse = { code: number; name: string; value: string };

export type GroupResponse = Omit<Group, "options"> & { options: readonly OptionResponse[] };

/** An effective value of a node and its text form. `from` is its origin: `node`, `group compute`, `network 10.0.2.0/24` or `site`. */
export type OriginResponse = { place: string; value: unknown; text: string; from: string };

/** `relayPort` has the form `REMOTE/CIRCUIT`. */
export type DiscoveredMachineResponse = Omit<DiscoveredMachine, "relayPort"> & { relayPort?: string };

export type NodeResponse = {
  name: string;
  macs: readonly string[];
  uuid?: string;
  /** The client identifiers in text form. `relayPort` is also in text form (see machine-identity.ts). */
  clientIds: readonly string[];
  relayPort?: string;
  ip: string;
  groups: readonly string[];
  /** The image set on the node itself. */
  image?: string;
  /** The image that the node boots after inheritance: `name@version`, or `name` if the image has no version yet. */
  effectiveImage: string;
  /** The level that sets the image: `node`, `group compute` or `site`. */
  imageFrom: string;
  /** The loader set on the node itself. */
  loader?: LoaderKind;
  /** The loader after inheritance. The node gets it if it is available for the node's firmware. */
  effectiveLoader: LoaderKind;
  loaderFrom: string;
  /** Set if the node has or inherits the setting `boot: local`. */
  bootsLocally?: boolean;
  kernelArguments: readonly string[];
  /** The DHCP options set on the node itself. */
  options: readonly OptionResponse[];
  /** The settings of the node itself, if any, without the content of secret files. */
  settings?: Settings;
  phase: Phase;
  phaseSinceMs?: number;
  lastHeartbeatMs?: number;
  hardware?: Hardware;
  load?: Load;
  /** Present if the node is up and has bonds. */
  bonds?: readonly BondResponse[];
  /** The configured interfaces for which a running node has found no NIC. */
  missingPorts?: readonly string[];
  /** Failures that a node that is up reports, such as a missing mount or a failed unit. Absent if there are none. */
  problems?: readonly NodeProblem[];
  /** Whether the node has the current files, and whether it needs a reboot. Present if the node is up or lost. */
  updates?: NodeUpdates;
  /** The node's latest storage report. Present if the node has disks configured. */
  storage?: StorageReport;
  /** The serial numbers or paths of the disks that the next boot will wipe. */
  toBeWiped?: readonly string[];
  /** The rules for remote jobs on the node, and the number that it runs. */
  jobs: NodeJobsResponse;
  sshHostKey: string;
  machineId: string;
  addedAtMs: number;
};

/** `trouble` describes the bond's problem, if it has one. */
export type BondResponse = BondReport & { trouble?: string };

/** The fields that lists show. Full responses for 100,000 nodes would take 200 MB. */
export type BriefNodeResponse = Pick<
  NodeResponse,
  "name" | "macs" | "ip" | "groups" | "effectiveImage" | "phase" | "lastHeartbeatMs" | "updates"
> & {
  /** A summary of the disk problems, or `ok`. Absent if the node has no disks configured. */
  storage?: string;
  hardware?: {
    cpu: Pick<Hardware["cpu"], "model" | "threads">;
    memoryBytes: number;
    nics: readonly Pick<Hardware["nics"][number], "name" | "linkUp">[];
  };
  /** One message for each degraded bond or missing NIC, such as `bond bond0: no link on zn2`. */
  linkTroubles?: readonly string[];
  problems?: readonly NodeProblem[];
  /** `drained`, `draining, 3 jobs left`, `blocked`, `at most 4`; absent if the node has no job rules. */
  jobs?: string;
};

/** Moves `tag` (default: `current`) to the version in `reference`, which is `name@version` or `name:tag`. */
export type PromoteImageRequest = {
  reference: string;
  tag?: string;
  architecture?: ImageArchitecture;
  dryRun?: boolean;
};
export type RollbackImageRequest = {
  name: string;
  tag?: string;
  architecture?: ImageArchitecture;
  dryRun?: boolean;
};
/** A reference of the form `name:tag` removes only the tag. */
export type RemoveImageRequest = { reference: string; architecture?: ImageArchitecture; dryRun?: boolean };
/** `keep` is the number of untagged versions to keep for each image (default: 3). */
export type CollectImagesRequest = { name?: string; keep?: number; dryRun?: boolean };

/** The result of a change to the image store, or of a dry run. */
export type ImageChangeResponse = {
  dryRun: boolean;
  /** One line of text for each change. */
  lines: readonly string[];
  /** The versions that were removed or whose tags changed, such as `debian-13@20261122-3f9a1c04`. */
  changed: readonly string[];
  /** The disk space that the removed versions used. */
  freedBytes: number;
};

export type LeaseResponse = Omit<Lease, "knownBy"> & {
  /** The name of the node that holds the lease. */
  node?: string;
  /** `reserved`: a node's own address; `pool`: dynamic. */
  origin: "reserved" | "pool";
  expired: boolean;
};

/** A boot event with its boot number, and the node's name if the machine is in the inventory. */
export type EventResponse = BootEvent & { sequence: number; node?: string; boot: number; text: string };

export type StatusResponse = {
  version: string;
  /** True once the head has started all its services. False if the command read the store because no head runs. */
  running: boolean;
  /** Set while the head process is still starting its services. */
  starting?: boolean;
  pid: number;
  startedAtMs: number;
  config: string;
  interface: string;
  address: string;
  subnet: string;
  /** The networks that the head serves in addition to the interface's own network. */
  networks: readonly { subnet: string; wire: string; pool?: string }[];
  /** Absent if another DHCP server assigns the addresses. */
  pool?: string;
  parts: readonly ComponentStatus[];
  nodes: Readonly<Record<string, number>>;
  /** The names of the nodes that are up but have a degraded bond or a missing NIC. */
  degraded: readonly string[];
  /** The loaders that are configured for nodes and unknown machines. */
  loaders: readonly LoaderKind[];
  /** The number of nodes with configured disks in each storage state, such as `ok`, `degraded`, `rebuilding` or `refused`. */
  storage: Readonly<Record<string, number>>;
  /** The names of the nodes that are drained or draining. */
  drained: readonly string[];
  unknownMachines: number;
  leases: number;
  images: number;
  /** Absent if no head is running or the TCP listener is disabled. */
  api?: ListenerStatus;
};

export type ComponentStatus = {
  name:
    | "dhcp"
    | "proxy-dhcp"
    | "dhcp6"
    | "tftp"
    | "http"
    | "nfs"
    | "frontend"
    | "dns"
    | "nat"
    | "ntp"
    | "logs"
    | "agent"
    | "database"
    | "accounts"
    | "slurm"
    | "schedules"
    | "consoles"
    | "image-builds";
  state: "running" | "degraded" | "starting" | "backing-off" | "failed" | "stopped";
  detail: string;
  counters: Readonly<Record<string, number>>;
};

export type WhyResponse = {
  /** The node name or MAC address in the request. */
  subject: string;
  phase: Phase;
  /** The diagnosis in one sentence. */
  summary: string;
  /** The last boot, step by step. */
  steps: readonly WhyStep[];
  /** Further observations, one sentence each. */
  findings: readonly string[];
  /** Suggested next steps, as command lines where possible. */
  tryNext: readonly string[];
  /** The power state that the BMC reports. The head queries it only if the node is not up. */
  power?: "on" | "off" | "unknown";
};

export type WhyStep = {
  step: string;
  /** `missing` means that the boot has not reached this step. */
  state: "done" | "failed" | "missing" | "waiting";
  atMs?: number;
  /** The time since the boot's first event. */
  sinceStartMs?: number;
  bytes?: number;
  durationMs?: number;
  text: string;
};

/** Everything a node receives when it boots. */
export type RenderResponse = {
  node: string;
  image: string;
  /** The node's network, such as `10.0.2.0/24 on rack2`. Absent if its address is in no served network. */
  network?: string;
  /** `from` is the origin of an option that an administrator set: `node`, `group compute`, `network 10.0.2.0/24` or `site`. */
  dhcp: readonly {
    client: string;
    options: readonly { name: string; value: string; from?: string }[];
  }[];
  bootScript: string;
  kernelArguments: string;
  files: readonly RenderedFile[];
};

export type RenderedFile = {
  path: string;
  /** The permissions in octal, such as `0644`. */
  mode: string;
  bytes: number;
  /** Absent for secret files and binary files. */
  text?: string;
  secret: boolean;
};
