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
/** What is set and does not fit the configuration of today. */
export type CheckResponse = { faults: readonly ErrorDetail[]; problems?: readonly StoredProblem[] };

/** Stored data that is damaged, cannot be written, or is from a newer version. */
export type StoredProblem = { subject: "database" | "image store"; message: string; hint: string };
export type LeasesResponse = { leases: readonly LeaseResponse[] };
export type DiscoveredResponse = { machines: readonly DiscoveredMachineResponse[] };
export type ImagesResponse = { images: readonly ImageResponse[]; unreadable?: readonly UnreadableImage[] };
export type ImageResponse = ImageVersion & { users: ImageUsers };
export type EventsResponse = { events: readonly EventResponse[] };

/** A DHCP option in text form; `name` is the number where it has none. */
export type OptionResponse = { code: number; name: string; value: string };

export type GroupResponse = Omit<Group, "options"> & { options: readonly OptionResponse[] };

/** A value that holds for a node: `text` is its text form, `from` who says so: `node`, `group compute > rack1`, `network 10.0.2.0/24`, `site`. */
export type OriginResponse = { place: string; value: unknown; text: string; from: string };

/** `relayPort` has the form `REMOTE/CIRCUIT`. */
export type DiscoveredMachineResponse = Omit<DiscoveredMachine, "relayPort"> & { relayPort?: string };

export type NodeResponse = {
  name: string;
  macs: readonly string[];
  uuid?: string;
  /** In text form, as is `relayPort` (machine-identity.ts). */
  clientIds: readonly string[];
  relayPort?: string;
  ip: string;
  groups: readonly string[];
  /** As set on the node itself. */
  image?: string;
  /** What it boots, after groups and the head's default: `name@version`, or `name` while it has no version. */
  effectiveImage: string;
  /** Who says so: `node`, `group compute`, `site`. */
  imageFrom: string;
  /** As set on the node itself. */
  loader?: LoaderKind;
  /** What its firmware is given, where there is one for it, after groups and the site's. */
  effectiveLoader: LoaderKind;
  loaderFrom: string;
  /** Set if the node has or inherits the setting `boot: local`. */
  bootsLocally?: boolean;
  kernelArguments: readonly string[];
  /** Of its own. */
  options: readonly OptionResponse[];
  /** Of its own, without what is in secret files; absent: none. */
  settings?: Settings;
  phase: Phase;
  phaseSinceMs?: number;
  lastHeartbeatMs?: number;
  hardware?: Hardware;
  load?: Load;
  /** Of a node that is up and has some. */
  bonds?: readonly BondResponse[];
  /** Of a node that is up: described ports that the machine has not. */
  missingPorts?: readonly string[];
  /** Failures that a node that is up reports, such as a missing mount or a failed unit. Absent if there are none. */
  problems?: readonly NodeProblem[];
  /** Of a node that is up or lost: whether it has the current files, and whether it needs a reboot. */
  updates?: NodeUpdates;
  /** Where disks are described, as last heard. */
  storage?: StorageReport;
  /** What its next boot wipes: serial numbers or paths. */
  toBeWiped?: readonly string[];
  /** The rules for remote jobs on the node, and the number that it runs. */
  jobs: NodeJobsResponse;
  sshHostKey: string;
  machineId: string;
  addedAtMs: number;
};

/** `trouble`: what is wrong with it, in words. */
export type BondResponse = BondReport & { trouble?: string };

/** What lists show: of 100,000 nodes all there is to know is 200 MB. */
export type BriefNodeResponse = Pick<
  NodeResponse,
  "name" | "macs" | "ip" | "groups" | "effectiveImage" | "phase" | "lastHeartbeatMs" | "updates"
> & {
  /** What is wrong with its disks, or `ok`; absent where none are described. */
  storage?: string;
  hardware?: {
    cpu: Pick<Hardware["cpu"], "model" | "threads">;
    memoryBytes: number;
    nics: readonly Pick<Hardware["nics"][number], "name" | "linkUp">[];
  };
  /** A sentence for each bond that is not whole, or port that is not there: `bond bond0: no link on zn2`. */
  linkTroubles?: readonly string[];
  problems?: readonly NodeProblem[];
  /** `drained`, `draining, 3 jobs left`, `blocked`, `at most 4`; absent if the node has no job rules. */
  jobs?: string;
};

/** `reference`: `name@version` or `name:tag`; `tag`: what is moved to it (default: current). */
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
/** `name:tag` takes away the tag only. */
export type RemoveImageRequest = { reference: string; architecture?: ImageArchitecture; dryRun?: boolean };
/** `keep`: untagged versions that stay of each image (default: 3). */
export type CollectImagesRequest = { name?: string; keep?: number; dryRun?: boolean };

/** What was done to the image store, or would be. */
export type ImageChangeResponse = {
  dryRun: boolean;
  /** One line each, for people. */
  lines: readonly string[];
  /** Versions whose tags have changed, and versions that are gone: `debian-13@20261122-3f9a1c04`. */
  changed: readonly string[];
  /** What the removed versions took. */
  freedBytes: number;
};

export type LeaseResponse = Omit<Lease, "knownBy"> & {
  /** The inventory's name for it. */
  node?: string;
  /** `reserved`: a node's own address; `pool`: dynamic. */
  origin: "reserved" | "pool";
  expired: boolean;
};

/** A boot event with the number of its boot, and the node when it is one's. */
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
  /** What is served besides the interface's own network. */
  networks: readonly { subnet: string; wire: string; pool?: string }[];
  /** Absent: another DHCP server gives out the addresses. */
  pool?: string;
  parts: readonly PartStatus[];
  nodes: Readonly<Record<string, number>>;
  /** Names of the nodes that are up with a bond that is not whole, or without a port that is described. */
  degraded: readonly string[];
  /** Which loaders the nodes, and machines that are none, are given. */
  loaders: readonly LoaderKind[];
  /** Nodes with described disks, by how these are: `ok`, `degraded`, `rebuilding`, `refused`… */
  storage: Readonly<Record<string, number>>;
  /** Names of the nodes that are drained, or are being. */
  drained: readonly string[];
  unknownMachines: number;
  leases: number;
  images: number;
  /** Absent if no head is running or the TCP listener is disabled. */
  api?: ListenerStatus;
};

export type PartStatus = {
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
  /** What was asked for: a node's name or a MAC. */
  subject: string;
  phase: Phase;
  /** The one sentence that answers. */
  summary: string;
  /** The last boot, step by step. */
  steps: readonly WhyStep[];
  /** What was found out on the way, one sentence each. */
  findings: readonly string[];
  /** What to do, command lines where there are some. */
  tryNext: readonly string[];
  /** What the BMC reports. It is asked only if the node is not up. */
  power?: "on" | "off" | "unknown";
};

export type WhyStep = {
  step: string;
  /** `missing`: the boot stopped before it. */
  state: "done" | "failed" | "missing" | "waiting";
  atMs?: number;
  /** Since the boot's first event. */
  sinceStartMs?: number;
  bytes?: number;
  durationMs?: number;
  text: string;
};

/** Everything a node receives when it boots. */
export type RenderResponse = {
  node: string;
  image: string;
  /** `10.0.2.0/24 on rack2`; absent where the node's address is of none. */
  network?: string;
  /** `from` where an administrator set it: `node`, `group compute`, `network 10.0.2.0/24`, `site`. */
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
  /** As `ls` counts: `0644`. */
  mode: string;
  bytes: number;
  /** Absent for secrets and for what is not text. */
  text?: string;
  secret: boolean;
};
