import { stringify } from "yaml";
import { maxGossipSlowdown } from "../../../common/membership.ts";
import type { Config } from "./config.ts";
import { maxNfsLeaseSeconds } from "./exports.ts";

/** The values that `provision init` writes to a new configuration file. All other keys keep their defaults. */
export type ConfigValues = {
  interface: string;
  address: string;
  subnet: string;
  pool?: string;
  dhcpMode?: string;
  domain?: string;
  router?: string;
  dns?: readonly string[];
  leaseSeconds?: number;
  networkServices?: Partial<Config["networkServices"]>;
  ipv6?: { address: string; dns?: readonly string[] };
  unknownMachines?: string;
  image?: string;
  imageStore?: string;
  stateDirectory?: string;
  socket?: string;
  sharedDirectory?: string;
  slurmDirectory?: string;
  exports?: Readonly<Record<string, { access?: string; mountPoint?: string }>>;
  loader?: string;
  loaderDirectory?: string;
  raspberryPiDirectory?: string;
  authorizedKeys?: readonly string[];
  kernelArguments?: readonly string[];
  tftpSinglePort?: boolean;
  rootJobs?: boolean;
  headAgent?: boolean;
  gossipSlowdown?: number;
  nfsBackend?: string;
  accounts?: boolean;
  liveUpdates?: boolean;
  requireTls?: boolean;
  timezone?: string;
  ports?: { dhcp?: number; bootServer?: number; tftp?: number; http?: number; nfs?: number };
};

const cluster = { users: "1000-60000", rootJobs: false, agent: true, gossipSlowdown: 1 };

type Entry = { key: string; value: unknown; fallback?: unknown; comment: string };

/** Renders a configuration file with a description of each key. Keys without a value are commented out. */
export function renderConfigFile(values: ConfigValues): string {
  return `# Configuration of a Provision head. Commented-out keys show the default value or an example.\n# Check changes with \`provision doctor\`, then restart the head to apply them.\n\n${entriesOf(
    values,
  )
    .map(renderEntry)
    .join("\n")}`;
}

function renderEntry({ key, value, fallback, comment }: Entry): string {
  const lines = comment.split("\n").map((line) => `# ${line}\n`);
  const set = value !== undefined;
  const body = stringify({ [key]: set ? value : fallback }, { lineWidth: 0 });
  return `${lines.join("")}${set ? body : body.replaceAll(/^(?=.)/gm, "# ")}`;
}

function entriesOf(values: ConfigValues): Entry[] {
  const ports = { dhcp: 67, bootServer: 4011, tftp: 69, http: 8080, nfs: 2049, logs: 8514, ...values.ports };
  return [
    { key: "version", value: 1, comment: "The version of this file's format." },
    {
      key: "interface",
      value: values.interface,
      comment:
        "The network interface that faces the nodes. The head serves DHCP, TFTP and HTTP on this interface only.",
    },
    { key: "address", value: values.address, comment: "The head's IPv4 address on that interface." },
    { key: "subnet", value: values.subnet, comment: "The IPv4 subnet of that interface, in CIDR notation." },
    {
      key: "dhcp",
      value: values.dhcpMode === undefined ? undefined : { mode: values.dhcpMode },
      fallback: { mode: "server", probe: "auto", broadcast: "asked" },
      comment:
        "mode: `server` assigns the addresses on this network. `proxy` leaves that to another DHCP server and sends\n" +
        "  only the boot information (proxyDHCP).\n" +
        "probe: `auto` checks that a pool address is unused before offering it. `off` skips the check.\n" +
        "broadcast: `asked` broadcasts a reply only if the client sets the DHCP broadcast flag. `always` broadcasts to\n" +
        "  every client that has no address yet, for firmware that needs a broadcast but does not set the flag.",
    },
    {
      key: "pool",
      value: values.pool,
      fallback: "10.0.1.200-10.0.1.250",
      comment:
        "The address range, or list of ranges, for machines that are not in the inventory. It must not contain a node's\n" +
        "address. Required when dhcp.mode is `server`; not allowed when it is `proxy`.",
    },
    {
      key: "leaseSeconds",
      value: values.leaseSeconds,
      fallback: 3600,
      comment: "The DHCP lease time in seconds, from 60 to 31536000 (one year).",
    },
    {
      key: "domain",
      value: values.domain,
      fallback: "cluster.lan",
      comment: "The DNS domain of the nodes' fully qualified names.",
    },
    {
      key: "router",
      value: values.router,
      fallback: values.address,
      comment:
        "The nodes' default gateway. If unset, it is the head if networkServices.nat is true; otherwise there is none.",
    },
    {
      key: "dns",
      value: values.dns,
      fallback: [],
      comment:
        "The IPv4 addresses of the nodes' DNS servers. If empty, it is the head if networkServices.dns is true.",
    },
    {
      key: "cache",
      value: undefined,
      fallback: "http://10.0.1.5:8080",
      comment:
        "An HTTP cache from which the nodes of this subnet download kernels, initrds and root files. Each entry of\n" +
        "`networks` may name its own. See: provision help cache-config",
    },
    {
      key: "networkServices",
      value: values.networkServices,
      fallback: { dns: false, nat: false, ntp: false, logs: false, logMebibytes: 1024 },
      comment:
        "Services for the nodes. `provision init` turns on those that cannot clash. Nodes follow a change at their next boot.\n" +
        "dns: answer DNS queries for the nodes, the head and DHCP leases, and forward other queries.\n" +
        "dnsForwarders: up to 3 DNS servers for other names. If unset, those in the head's /etc/resolv.conf are used.\n" +
        "dnsRecords: more names in `domain`, such as `login: { cname: n001 }`. Each has `addresses`, `cname` or `srv`.\n" +
        "nat: let nodes reach the head's other networks through NAT. Needs the package nftables.\n" +
        "ntp: serve the head's time to the nodes. Needs the package chrony.\n" +
        "logs: collect the nodes' journals for `provision logs`.\n" +
        "logMebibytes: the disk space for the journals of all nodes, in MiB. One node gets at most 16 MiB of it.",
    },
    {
      key: "networks",
      value: undefined,
      fallback: [
        { subnet: "10.0.2.0/24", pool: "10.0.2.200-10.0.2.250", router: "10.0.2.1", sharedNetwork: "rack2" },
      ],
      comment:
        "Additional subnets, behind DHCP relays or on the local segment. Each needs a subnet and may have its own pool,\n" +
        "router and DHCP options. dns, domain and leaseSeconds default to the global values.\n" +
        "Subnets with the same `sharedNetwork` are on one L2 segment. The local segment is named after the interface\n" +
        "(e.g. eth1). A subnet without `sharedNetwork` is on a segment of its own, behind a relay.\n" +
        "`wire` is accepted as an alias of `sharedNetwork`.",
    },
    {
      key: "options",
      value: undefined,
      fallback: { "ntp-servers": "10.0.1.1" },
      comment:
        "DHCP options for all clients, by name or number. A network, group or node can override them.\n" +
        "See: provision help options",
    },
    {
      key: "authoritative",
      value: undefined,
      fallback: true,
      comment:
        "Whether to reject (DHCPNAK) a request for an address that the head did not assign to that client.\n" +
        "Set to false if another DHCP server serves the same networks.",
    },
    {
      key: "ipv6",
      value: values.ipv6,
      fallback: { address: "fd77::1", dns: [] },
      comment:
        "Enables DHCPv6, for firmware that boots over IPv6. If unset, DHCPv6 is off. Not allowed when dhcp.mode is `proxy`.\n" +
        "address: the head's IPv6 address on the interface. Its /64 prefix is the nodes' network.\n" +
        "dns: the IPv6 addresses of the nodes' DNS servers.",
    },
    {
      key: "unknownMachines",
      value: values.unknownMachines,
      fallback: "wait",
      comment:
        "What the head gives to a machine that is not in the inventory:\n" +
        "  wait     a pool address, and a boot loader that waits until the machine is added as a node\n" +
        "  address  a pool address only\n" +
        "  ignore   nothing",
    },
    {
      key: "image",
      value: values.image,
      fallback: "debian-13",
      comment:
        "The default image, for nodes that do not set one or inherit one from a group: NAME, NAME:TAG or NAME@VERSION.",
    },
    {
      key: "images",
      value: undefined,
      fallback: { "debian-13": { schedule: "0 3 * * 0", tag: "current", keep: 3 } },
      comment:
        "Images to rebuild on a schedule, by name. By default, none are rebuilt.\n" +
        "schedule: when to build, as a cron expression.\n" +
        "tag: the tag that moves to the new version after a successful build.\n" +
        "keep: the number of untagged versions to retain.",
    },
    {
      key: "imageStore",
      value: values.imageStore,
      fallback: "/var/lib/provision/images",
      comment: "The directory that holds the images. It is exported read-only over NFS.",
    },
    {
      key: "stateDirectory",
      value: values.stateDirectory,
      fallback: "/var/lib/provision",
      comment: "The directory for the database, its backups, the DHCP leases and the NFS server's state.",
    },
    {
      key: "socket",
      value: values.socket,
      fallback: "/run/provision/api.sock",
      comment:
        "The Unix socket through which the provision command reaches the running head.\n" +
        "Only root and members of the group `provision` can use it.",
    },
    {
      key: "api",
      value: undefined,
      fallback: {
        enabled: true,
        address: "127.0.0.1",
        port: 8470,
        tls: { certificate: "/etc/provision/api.crt", key: "/etc/provision/api.key" },
        url: "https://head.example.org:8470",
      },
      comment:
        "The TCP listener for the REST API, the metrics and the dashboard.\n" +
        "enabled: whether to listen. The Unix socket works regardless.\n" +
        "address: the IP address to listen on. Any other than a loopback address requires `tls`.\n" +
        "port: the TCP port. If unset, the head uses 8470, or a free port if that one is in use.\n" +
        "tls: the certificate and key for HTTPS. If unset, the listener uses plain HTTP.\n" +
        "url: the base URL for links, if clients reach the head under another name or through a reverse proxy.",
    },
    {
      key: "sharedDirectory",
      value: values.sharedDirectory,
      fallback: "/srv/provision/shared",
      comment: "The directory on the head that every node mounts read-write at /shared.",
    },
    {
      key: "sharedSource",
      value: undefined,
      fallback: "10.0.1.5:/export/shared",
      comment:
        "A file server from which nodes mount /shared over NFS, so that it does not depend on one head.\n" +
        "The head then does not export sharedDirectory. Mount the same export there yourself.",
    },
    {
      key: "slurmDirectory",
      value: values.slurmDirectory,
      fallback: "/mnt/slurm",
      comment:
        "A directory for Slurm's queue and accounting database that both heads mount from a file server. The head moves them there.\n" +
        "If unset, the queue is in the state directory.",
    },
    {
      key: "exports",
      value: values.exports,
      fallback: { "/home": {}, "/opt": { access: "ro" } },
      comment:
        "More directories of the head to export over NFS. Every node mounts them when it boots.\n" +
        "access: `rw` or `ro`.\n" +
        "mountPoint: where nodes mount the directory. The default is its path on the head. With `none`, only nodes that name it in\n" +
        "  their `mounts` setting mount it.\n" +
        "required: whether a node is `up` only once it has mounted the directory.\n" +
        "rootSquash: whether root on a node is mapped to `nobody`.\n" +
        "source: a file server's export, as HOST:/PATH, that nodes mount instead. The head then does not export the directory.",
    },
    {
      key: "loader",
      value: values.loader,
      fallback: "ipxe",
      comment:
        "The default boot loader, with the Debian packages that it needs:\n" +
        "  ipxe      BIOS and UEFI (ipxe)\n" +
        "  grub      UEFI (grub-efi-amd64-bin)\n" +
        "  shim      UEFI with Secure Boot (shim-signed, grub-efi-amd64-signed)\n" +
        "  pxelinux  BIOS (pxelinux, syslinux-common)\n" +
        "A machine gets iPXE if the chosen loader is not available for its firmware. Instead of shim, UEFI machines on\n" +
        "arm64 or with HTTP boot get unsigned GRUB.",
    },
    {
      key: "loaderDirectory",
      value: values.loaderDirectory,
      fallback: "/usr/lib/ipxe",
      comment: "The directory that holds the boot loader files, such as undionly.kpxe and snponly.efi.",
    },
    {
      key: "raspberryPiDirectory",
      value: values.raspberryPiDirectory,
      fallback: "/srv/provision/raspberry-pi",
      comment:
        "The directory with the Raspberry Pi boot files (bootcode.bin, SERIAL/start4.elf, ...), served over TFTP.\n" +
        "If unset, Raspberry Pis cannot boot from the head.",
    },
    {
      key: "authorizedKeys",
      value: values.authorizedKeys,
      fallback: [],
      comment:
        "The OpenSSH public keys that can log in as root on every node. With liveUpdates, a change needs no restart.",
    },
    {
      key: "kernelArguments",
      value: values.kernelArguments,
      fallback: [],
      comment:
        "Kernel arguments for every node, one per list item. They follow the image's and precede those of groups and nodes.",
    },
    {
      key: "templates",
      value: undefined,
      fallback: "/etc/provision/templates",
      comment:
        "The directory with your own Handlebars templates (NAME.hbs), for the `files` setting of nodes and groups.\n" +
        "If unset, files can only have inline content.",
    },
    {
      key: "boot",
      value: undefined,
      fallback: { concurrent: 64, cacheMebibytes: 256, natAddresses: [] },
      comment:
        "concurrent: the number of machines that can download a kernel and initrd at the same time; the rest are queued.\n" +
        "  At 20 MB/s each, 64 machines saturate a 10 Gb/s link. On a 1 Gb/s link each of them gets 1.8 MB/s.\n" +
        "cacheMebibytes: the size of the in-memory cache for boot files, in MiB.\n" +
        "natAddresses: the addresses or subnets of NAT gateways between the nodes and the head. Normally a node's boot files\n" +
        "  go only to its own address. These addresses can boot as any node that is not running, and can mount NFS.",
    },
    {
      key: "tftp",
      value: values.tftpSinglePort === undefined ? undefined : { singlePort: values.tftpSinglePort },
      fallback: { singlePort: false },
      comment:
        "singlePort: send TFTP data from the port that receives the requests (ports.tftp) instead of from other UDP ports.\n" +
        "  Use this if a firewall allows only that port.",
    },
    {
      key: "nfs",
      value: { backend: values.nfsBackend, clients: "nodes", leaseSeconds: maxNfsLeaseSeconds },
      comment:
        "backend: the NFS server to run: `kernel`, `ganesha`, `auto` (the default: the kernel server if available, otherwise Ganesha),\n" +
        "  or `none` (you export the directories yourself).\n" +
        "clients: who can mount the exports: `nodes` (only the nodes in the inventory) or `subnet` (every host in the\n" +
        "  configured subnets). `provision init` writes `nodes`.\n" +
        "leaseSeconds: how long the server keeps the file locks of a node that it cannot reach. Without it, that is 20 s with\n" +
        "  Ganesha and 10 s with the kernel server. `provision init` writes 120. Reboot the nodes after setting it.\n" +
        "portableRoots: if `true`, running nodes keep their root file when another machine takes over the head's address and\n" +
        "  images. It needs loop devices and EROFS on the head, and applies to nodes that boot afterwards. It is always on for a pair of heads.",
    },
    {
      key: "cluster",
      value:
        (values.rootJobs ?? values.headAgent ?? values.gossipSlowdown) === undefined
          ? undefined
          : {
              ...cluster,
              rootJobs: values.rootJobs ?? false,
              agent: values.headAgent ?? true,
              gossipSlowdown: values.gossipSlowdown ?? 1,
            },
      fallback: cluster,
      comment:
        "users: the range of UIDs that can run jobs on other nodes with mexec and mpmake.\n" +
        "rootJobs: whether root can also run jobs on other nodes.\n" +
        "agent: whether the head runs an agent. If false, mexec, mpmake and mon do not work on the head.\n" +
        `gossipSlowdown: the factor, up to ${maxGossipSlowdown}, by which nodes exchange their load less often. It saves CPU time on emulated machines,\n` +
        "  but mexec and mon notice a dead node later. It has no effect above 48 machines, or on when a node counts as lost.",
    },
    {
      key: "accounts",
      value: values.accounts === undefined ? undefined : { enabled: values.accounts, checkAccess: true },
      fallback: { enabled: false, extraUsers: [], extraGroups: [], checkAccess: false, pollSeconds: 2 },
      comment:
        "enabled: whether every node gets the head's users and groups in the range cluster.users, without passwords.\n" +
        "  `provision init` writes `true`.\n" +
        "extraUsers: more users to copy, by name: those outside the range, or in a directory that does not list its users.\n" +
        "extraGroups: more groups to copy, by name, such as `render`. Their members are also looked up by name.\n" +
        "checkAccess: whether users whom SSSD denies access to the head, such as disabled ones, are left out.\n" +
        "  `provision init` writes `true`.\n" +
        "pollSeconds: how often to query account sources such as LDAP. Changes to /etc/passwd are noticed immediately.",
    },
    {
      key: "liveUpdates",
      value: values.liveUpdates,
      fallback: true,
      comment:
        "Whether running nodes receive changes to accounts, host names, SSH keys and the `files` setting within seconds.\n" +
        "If false, these changes wait for a reboot. If unset, it has the value of accounts.enabled.",
    },
    {
      key: "timezone",
      value: values.timezone,
      fallback: "head",
      comment:
        "The time zone of nodes without the setting `timezone`: `head` for that of this machine, or a name such as Europe/Vienna.\n" +
        "If unset, nodes keep that of their image, which is usually UTC. `provision init` writes `head`.",
    },
    {
      key: "requireTls",
      value: values.requireTls,
      fallback: false,
      comment:
        "Whether all nodes must use TLS for their secrets, reports and logs. If true, image versions and running agents from\n" +
        "releases without TLS are refused. `provision doctor` lists the nodes that have them. `provision init` writes true.",
    },
    {
      key: "health",
      value: { drain: true },
      comment:
        "drain: whether a node that fails a built-in health check takes no new jobs or HTTP requests. If `false`, the failure\n" +
        "  is only reported. `provision init` writes `true`.",
    },
    {
      key: "recovery",
      value: { limits: true, reboot: true, netconsole: true, powerCycle: true, drain: true },
      comment:
        "How nodes recover without a command. `provision init` writes `true` for each key. A node's settings take precedence.\n" +
        "limits: whether nodes limit their users' memory, processes and files in RAM, so that the system keeps running.\n" +
        "reboot: whether a node reboots after a kernel panic or a hang.\n" +
        "netconsole: whether a crashing kernel sends its last messages to the head, in plain text.\n" +
        "powerCycle: whether the head power-cycles a node that has a BMC and stays silent.\n" +
        "drain: whether a node that keeps crashing takes no new work.",
    },
    {
      key: "ports",
      value: values.ports === undefined ? undefined : ports,
      fallback: ports,
      comment:
        "The ports that the head listens on. Firmware expects 67 (dhcp), 4011 (bootServer, the PXE boot server) and 69 (tftp).",
    },
  ];
}
