import type { UserRule } from "../../../common/membership.ts";
import type { ValidationError } from "../../base/lib/errors.ts";
import type { Ipv4, Subnet } from "../../base/lib/ipv4.ts";
import type { Ip, Ipv6 } from "../../base/lib/ipv6.ts";
import type { LoaderKind } from "../model/arch.ts";
import type { DnsRecords } from "../model/dns-records.ts";
import type { HeadExport } from "../model/mounts.ts";
import type { Network } from "../model/network.ts";
import type { DhcpOption } from "../model/node.ts";

/** The TCP listener of the REST API and the dashboard. */
export type ApiConfig = {
  enabled: boolean;
  address: string;
  /** Absent: the default port, or a free one if that is in use. */
  port?: number;
  /** Paths of PEM files. */
  tls?: { certificate: string; key: string };
  /** The base URL that clients use, if it differs from the listener's own. */
  url?: string;
};

/** The head's validated, immutable configuration, as returned by `loadConfig`. */
export type Config = {
  /** The file it came from. */
  file: string;
  /** Set if the file has errors and this is only its valid part. No head runs with it. */
  salvaged?: true;
  /** Set while this machine is one of two heads. It is not a key of the file. */
  isMember?: true;
  /** The one interface that is served. */
  interface: string;
  /** The head's own address on it. */
  address: Ipv4;
  /** The network of that interface: the subnet of `networks[0]`. */
  subnet: Subnet;
  /** Every network that is served, the interface's own first; no two overlap. */
  networks: readonly [Network, ...Network[]];
  dhcp: {
    /**
     * `server`: the head gives out the addresses of these networks. `proxy`: another DHCP server does, and the head only
     * tells machines what to boot; there are no pools then.
     */
    mode: "server" | "proxy";
    /** Whether an address of a pool is asked for on the wire before it is offered to a machine that never had it. */
    probe: "auto" | "off";
    /** Which clients without an address are answered by broadcast: those that ask for it by their flag, or all. */
    broadcast: "asked" | "always";
  };
  /** DHCP options of every client, unless its network, its group or itself has another value. */
  options: readonly DhcpOption[];
  /** False: another DHCP server may know addresses that we do not, so what we do not know is not refused. */
  authoritative: boolean;
  /** The domain of every node's full name. */
  domain: string;
  /** The head's own IPv6 address, of the nodes' network of 64 bits, and their name servers; absent: no IPv6. */
  ipv6?: { address: Ipv6; dns: readonly Ipv6[] };
  /** What a machine gets that is not in the inventory: an address and a waiting loader, an address only, nothing. */
  unknownMachines: "wait" | "address" | "ignore";
  /** Image of a node that names none, by itself or through a group. */
  image: string;
  /** Images to rebuild on a cron schedule. `keep` is the number of untagged versions to retain. */
  images: Readonly<Record<string, { schedule: string; tag: string; keep: number }>>;
  imageStore: string;
  /** Database, backups, NFS server's files. */
  stateDirectory: string;
  /** The API's socket. */
  socket: string;
  api: ApiConfig;
  /** Directory that nodes mount read-write as /shared. */
  sharedDirectory: string;
  /** The NFS server from which nodes mount /shared, as `HOST:/PATH`. If it is absent, the head exports `sharedDirectory`. */
  sharedSource?: string;
  /** The directory for Slurm's queue. If it is absent, the queue is in the state directory. */
  slurmDirectory?: string;
  /** More directories that the head exports over NFS. */
  exports: readonly HeadExport[];
  /** The loader that machines are given. */
  loader: LoaderKind;
  /** Where undionly.kpxe and its like lie. */
  loaderDirectory: string;
  /** Boot files of Raspberry Pis, offered by TFTP below its own paths; absent: they are given nothing to boot. */
  raspberryPiDirectory?: string;
  /** A public key a line, put into every node's root account. */
  authorizedKeys: readonly string[];
  /** Mistakes in the file that an earlier release accepted, and that therefore do not stop the head. */
  warnings?: readonly ValidationError[];
  kernelArguments: readonly string[];
  /** The administrator's own templates, `NAME.hbs`, for the files of nodes and groups; absent: there are none. */
  templates?: string;
  boot: {
    /** Machines that fetch kernel and initrd at a time; the others wait in line. */
    concurrent: number;
    /** Memory for the files that nodes boot from, in MiB. */
    cacheMebibytes: number;
    /** Source addresses that may boot as any node and mount NFS. */
    natAddresses: readonly Subnet[];
  };
  nfs: {
    /** With `none`, the administrator exports the directories. */
    backend: "auto" | "ganesha" | "kernel" | "none";
    /** Who may mount: the nodes of the inventory, or every host in `networks`. */
    clients: "nodes" | "subnet";
    /** True if root files are exported so that another head can take over the nodes' reads. */
    portableRoots?: boolean;
    /** How long the server keeps the locks of a silent client. Without it, each server has its own short lease. */
    leaseSeconds?: number;
  };
  /** The head's optional services. `networks`, `options` and `ipv6` already direct clients to those that are on. */
  networkServices: {
    dns: boolean;
    /** Absent: the servers in the head's /etc/resolv.conf. */
    dnsForwarders?: readonly Ip[];
    dnsRecords?: DnsRecords;
    nat: boolean;
    ntp: boolean;
    logs: boolean;
    /** Disk space for the journals of all nodes. */
    logMebibytes: number;
  };
  /** `singlePort`: files leave from the port of the requests, for firewalls; else from ports of their own. */
  tftp: { singlePort: boolean };
  /** Whose jobs run on other machines than their own: users in this range of numbers; root where `rootJobs` says so. */
  cluster: {
    users: UserRule;
    rootJobs: boolean;
    /** Whether the head is a member itself: mexec, mpmake and mon work on it. */
    agent: boolean;
    gossipSlowdown: number;
  };
  /** Whether nodes get the head's accounts: those in `cluster.users`, and the named ones. */
  accounts: {
    enabled: boolean;
    extraUsers: readonly string[];
    extraGroups: readonly string[];
    /** Whether users whom SSSD denies access to the head are left out. */
    checkAccess: boolean;
    pollSeconds: number;
  };
  /** `drain`: whether a node that fails a built-in health check takes no new work. */
  health: { drain: boolean };
  /** The defaults of the settings `limits.enabled` and `recovery`. */
  recovery: { limits: boolean; reboot: boolean; netconsole: boolean; powerCycle: boolean; drain: boolean };
  /** Whether running nodes receive changes to their files and accounts. */
  liveUpdates: boolean;
  /** The time zone of nodes without the setting: `head` or a name. Absent: that of their image. */
  timezone?: string;
  /** If true, no node gets its secrets in plain text, so image versions without TLS cannot boot. */
  requireTls: boolean;
  /** `bootServer`: PXE's own port for boot servers and proxyDHCP, 4011. */
  ports: { dhcp: number; bootServer: number; tftp: number; http: number; nfs: number; logs: number };
};

/** Returns the configuration with which one of two heads serves. */
export function asMember(config: Config): Config {
  return { ...config, isMember: true };
}

/** Returns the configuration in proxyDHCP mode, without pools and DHCPv6. */
export function asProxy(config: Config): Config {
  const { ipv6: _, ...others } = config;
  const withoutPools = (network: Network): Network => ({ ...network, pools: [] });
  const [own, ...further] = config.networks;
  return {
    ...others,
    networks: [withoutPools(own), ...further.map(withoutPools)],
    dhcp: { ...config.dhcp, mode: "proxy" },
  };
}
