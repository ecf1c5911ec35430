function addressing(section: string): Record<string, string> {
  return {
    [`${section}.NAME.addresses`]:
      "`dhcp`, `none`, or addresses with a prefix length, such as `10.2.0.1/24`. Default: `dhcp` on the link that carries the root, otherwise none. On a range of nodes, `10.2.0.1/24+` counts up.",
    [`${section}.NAME.mtu`]: "The MTU in bytes.",
    [`${section}.NAME.routes`]:
      "Static routes, such as `10.9.0.0/16 via 10.2.0.254 metric 5`. In YAML, each has `to` (a network or `default`), `via` and `metric`.",
  };
}

/** The Markdown description of each per-node setting, by path. The code that applies a setting chooses its default. */
export const settingDescriptions: Readonly<Record<string, string>> = {
  boot: "What the node starts: its image from the head (`network`) or the system on its own disk (`local`). Default: `network`.",
  allowPlainBoot:
    "Lets a node that has used TLS boot an image version from a release without TLS, and get its secrets in plain text. It has no effect if `requireTls` is true. Default: false.",
  root: "Where the root file system is: the image's root file on the head (`nfs`), its directory on the head (`nfs-directory`), the root file in the node's memory (`ram`), or a copy of it on the node's disk (`disk`). Default: `nfs`.",
  rootDisk:
    "For `root=disk`: the mount point of the file system that holds the copies. Default: the only ext4 file system on a single disk.",
  timezone:
    "The time zone: `head`, or a name such as `Europe/Vienna`. Default: `timezone` of the configuration.",
  locale:
    "The value of `LANG`, such as `en_US.UTF-8`. The image must have the locale. Default: that of the image, or else `C.UTF-8`.",
  "network.renderer":
    "The program in the image that configures the network. Default: the one that the image uses.",

  interfaces:
    "NICs, by the name they get on the node. Identify each in exactly one way: by `mac`, by `card` and `port`, or by `pci`.",
  "interfaces.NAME.mac": "The NIC's MAC address.",
  "interfaces.NAME.card":
    "`onboard`, `znyx` for the first four-port card, `znyx2` for the second, and so on.",
  "interfaces.NAME.port":
    "The NIC's position on the card, counted from 1 in the order of PCI addresses. With `pci`, the port of a card that has several at that address.",
  "interfaces.NAME.pci": "The NIC's PCI address, such as `0000:02:04.0`.",
  ...addressing("interfaces"),

  bonds: "Bonds, by interface name. Each needs either `ports` or `pairs`.",
  "bonds.NAME.ports": "The names of the bond's `interfaces`.",
  "bonds.NAME.pairs":
    "Pairs of interfaces that are connected to different switches, such as `eth0+eth2,eth1+eth3`.",
  "bonds.NAME.mode": "The bonding mode. Default: `active-backup`.",
  "bonds.NAME.options":
    "Options of the Linux bonding driver, with the driver's names and values, such as `bonds.bond0.options.miimon=100`.",
  "bonds.NAME.lacpFallback":
    "For `802.3ad`: declares that the switch forwards traffic before it receives LACP, so that firmware can boot through the bond's NICs. Default: `false`.",
  ...addressing("bonds"),

  vlans: "VLANs, by interface name.",
  "vlans.NAME.parent": "The interface, bond or bridge that carries the VLAN. Required.",
  "vlans.NAME.id": "The VLAN ID. Required.",
  ...addressing("vlans"),

  bridges: "Bridges, by interface name.",
  "bridges.NAME.ports": "The interfaces, bonds or VLANs in the bridge.",
  "bridges.NAME.stp": "Enables the Spanning Tree Protocol. Default: `false`.",
  ...addressing("bridges"),

  infiniband:
    "[IP over InfiniBand](networking.md#ip-over-infiniband) interfaces, by interface name. `ib0.8001` is the partition with the key 0x8001 on `ib0`.",
  "infiniband.NAME.pci":
    "The card's PCI address. Without it, the name must be one that the system assigns, such as `ib0`.",
  "infiniband.NAME.port": "The port of a card that has several at one PCI address. Default: 1.",
  "infiniband.NAME.mode": "The IPoIB transport mode. Default: `datagram`.",
  ...addressing("infiniband"),

  disks:
    "Disk selectors, by a name of your choice. A selector matches the disks that match all of its fields.",
  "disks.NAME.path": "The disk's name in `/dev/disk/by-path`. `*` and `?` are wildcards.",
  "disks.NAME.serial": "The disk's serial number.",
  "disks.NAME.model": "The disk's model.",
  "disks.NAME.size": "A size such as `18GB`, which matches within 5 %, or a range such as `17GB-19GB`.",
  "disks.NAME.bus": "The bus that the disk is attached to.",
  "disks.NAME.rotational": "`true` for hard disks, `false` for SSDs.",
  "disks.NAME.count":
    "The number of disks that must match. Default: 1 if the selector identifies a single disk, otherwise all that match.",

  arrays: "Software RAID arrays, by name. The array `data` is `/dev/md/data`.",
  "arrays.NAME.level": "The RAID level. Required.",
  "arrays.NAME.disks": "The names of disk selectors. Every matching disk becomes a member. Required.",
  "arrays.NAME.size":
    "The share of each disk, when several arrays use the same disks: a size such as `10GB`, a percentage, or `rest`. Default: the whole disk.",
  "arrays.NAME.spares": "The names of disk selectors for hot spares. Not for RAID 0.",
  "arrays.NAME.chunk": "The chunk size: a power of two from `4KiB` up. Not for RAID 1.",
  "arrays.NAME.scrub": "When to check the array, as a cron expression such as `0 3 * * 0`. Not for RAID 0.",

  filesystems: "File systems, by mount point. Swap takes a name of your choice instead.",
  "filesystems.NAME.on":
    "The array or the single disk that holds the file system. In YAML, `{array: NAME}` or `{disk: NAME}`. Required.",
  "filesystems.NAME.type": "The file system type. The image must contain its tools. Required.",
  "filesystems.NAME.label": "The file system label, up to 16 characters.",
  "filesystems.NAME.options": "Mount options.",
  "filesystems.NAME.mode": "The permissions of the file system's top directory in octal, such as `1777`.",
  "filesystems.NAME.scratch":
    "Marks the contents as disposable: Provision recreates the file system if it cannot be mounted, and its array if that has lost too many disks. Default: `false`.",

  mounts: "[Network and memory file systems](mounts.md), by mount point.",
  "mounts.NAME.source":
    "What to mount, as in `/etc/fstab`: `files.example.org:/data`. `head:/PATH` is a directory that the head exports. Required, except for `tmpfs`.",
  "mounts.NAME.type": "The file system type. Default: `nfs` if the source has the form `HOST:/PATH`.",
  "mounts.NAME.options": "Mount options. Each overrides the default with the same meaning.",
  "mounts.NAME.required":
    "If `true`, the node counts as `up` only after this file system is mounted. Default: `true`.",
  "mounts.NAME.enabled":
    "Set to `false` to skip this mount. This also works for one of the head's `exports`. Default: `true`.",

  files: "Files to install on the node, by absolute path. Each needs either `template` or `content`.",
  "files.NAME.template": "The name of a template in the `templates` directory, without `.hbs`.",
  "files.NAME.content":
    "The content of the file, at most 1 MiB. The node receives it byte for byte. On the command line, `@FILE` reads it from a local text or binary file.",
  "files.NAME.mode": "The permissions in octal. Default: `0644`, or `0600` for a secret file.",
  "files.NAME.owner": "`USER` or `USER:GROUP`. Default: root.",
  "files.NAME.reload":
    "A systemd unit, such as `chrony.service`. After a [live update](updates.md) has changed or removed the file, the node reloads the unit, or restarts it if it cannot be reloaded. A unit that is not running is left alone.",
  "files.NAME.secret":
    "Hides the content in command output. See [Security](security.md) for who can still obtain it. Default: `false`.",

  healthChecks: "[Health checks](health.md) by name: the site's own, and changes to the built-in ones.",
  "healthChecks.NAME.command":
    "The shell command of a site's own check. It runs as root, and the check fails unless it exits with 0.",
  "healthChecks.NAME.intervalSeconds":
    "The time between two runs of the command, from 5 to 86400. Default: 60.",
  "healthChecks.NAME.timeoutSeconds":
    "The time after which the command is killed and the check fails, from 1 to 600. Default: 30.",
  "healthChecks.NAME.limit":
    "The threshold of `memory` and `disk-space` in percent, or of `clock` in seconds. Defaults: 1.5, 95 and 30.",
  "healthChecks.NAME.enabled": "Set to `false` to skip the check. Default: `true`.",
  "healthChecks.NAME.drain":
    "Set to `false` to only report a failure. Default: `true` for a command, otherwise the value of `health.drain`.",

  limits: "[What users may take](recovery.md#limits-for-users) of the node. A change needs a reboot.",
  "limits.enabled": "Applies these limits. Default: `recovery.limits` of the configuration.",
  "limits.reservedMemory":
    "The memory that users cannot take: a size such as `2GiB`, or a percentage of the node's memory. Default: 192 MiB plus 2%.",
  "limits.processes":
    "The processes and threads of one user's logins, or of one `mexec` job. Default: an eighth of what the kernel allows.",
  "limits.tmp": "The size of `/tmp`: a size, or a percentage of the users' memory. Default: `25%`.",
  "limits.varTmp": "The size of `/var/tmp`. Default: `10%`.",
  "limits.shm": "The size of `/dev/shm`. Default: `55%`.",
  "limits.removeFiles":
    "Removes the large files of a user who has no process on the node from these three file systems. Default: `true`.",
  "limits.keepFilesSeconds":
    "How long the user must have been absent before that. In a full file system, it is at most 30 s. Default: 600.",

  recovery: "How the node [returns to service](recovery.md) after a crash or a hang.",
  "recovery.reboot":
    "Reboots the node after a kernel panic or a hang. Default: `recovery.reboot` of the configuration.",
  "recovery.panicSeconds": "The time from a kernel panic to the reboot. Default: 10.",
  "recovery.watchdog":
    "Which watchdog resets a hung node. `auto` uses the hardware's, or the kernel's softdog if there is none. Default: `auto`.",
  "recovery.watchdogSeconds": "The time from a hang to the watchdog's reset. Default: 60.",

  "recovery.netconsole":
    "Sends the output of a kernel crash to the head, in plain text. Default: `recovery.netconsole` of the configuration.",

  "recovery.powerCycle":
    "Lets the head power-cycle the node if it stays silent. Default: `recovery.powerCycle` of the configuration.",
  "recovery.silentSeconds": "How long the node must be silent before the head power-cycles it. Default: 600.",
  "recovery.bootSeconds":
    "How long the node may be silent after a power cycle, or between two steps of a boot. It must cover the firmware's self-test. Default: 900.",
  "recovery.attempts": "The number of power cycles after which the head gives up. Default: 3.",
  "recovery.maxSilent":
    "The head does not switch the node while more nodes than this are silent. It also limits how many are cycled at once. Default: 3.",
  "recovery.maxTogether":
    "If more nodes than this fail within 30 s, the head assumes a failed switch or power supply: it cuts no power and counts no crash. Default: 1.",
  "recovery.drain": "Drains the node if it keeps crashing. Default: `recovery.drain` of the configuration.",
  "recovery.crashes": "The number of crashes within `crashWindowSeconds` that drains the node. Default: 3.",
  "recovery.crashWindowSeconds": "The time in which crashes are counted together. Default: 3600.",
  "recovery.stableSeconds":
    "How long a node that is drained for its crashes must stay up to take work again. Default: 3600.",

  slurm: "The node's part in [Slurm](slurm.md). It takes effect after `provision slurm enable`.",
  "slurm.enabled":
    "Makes the node a Slurm node. Default: `true` after `provision slurm enable all`, otherwise `false`.",
  "slurm.allowMexec": "Lets a Slurm node accept `mexec` jobs from other nodes. Default: `false`.",
  "slurm.allowLogins":
    "Lets users log in to a Slurm node without a job despite `slurm enable --restrict-logins`, and keeps it powered on. Default: `false`.",
  "slurm.parameters": "More parameters for the node's line in `slurm.conf`, such as `Weight=10`.",

  services:
    "systemd units to start or to keep from starting, by full name, such as `services.ssh.service=off`.",

  tpm: "How the node's TPM identifies it; see [Node identity](identity.md).",
  "tpm.required":
    "Gives the node's secrets only to a machine with a TPM, even before one is enrolled. Default: `false`.",
  "tpm.enrol":
    "When a node without an enrolled TPM gets one: at its first boot, after `provision enrol-tpm`, or never. With `never`, its initrd does not use the TPM. Default: `first-boot`.",
  "tpm.fingerprint":
    "The fingerprint of the only TPM that is accepted. It takes precedence over an enrolment.",

  bmc: "The machine's management controller; see [Power and console](power.md).",
  "bmc.driver":
    "How the head switches the power. `wol` is Wake-on-LAN. Default: `ipmi`, or `redfish` if the address is a URL.",
  "bmc.address":
    "The BMC's address or host name, with an optional port, or the `https://` URL of a Redfish BMC. `{name}` is the node's name, and `{ip3}` and `{ip4}` are the third and fourth number of its address.",
  "bmc.port": "The port. Default: 623 for IPMI, 443 for Redfish, 9 for Wake-on-LAN.",
  "bmc.mac":
    "The BMC's MAC address, for a node only. With an IPv4 `address`, DHCP gives the BMC that address.",
  "bmc.user": "The user name.",
  "bmc.password": "The password, which is never shown. On the command line, give it as `@FILE`.",
  "bmc.system": "For Redfish, the ID of the system if the BMC manages several. For a command, any text.",
  "bmc.cipher": "The IPMI cipher suite. By default, 17 is tried and then 3.",
  "bmc.privilege":
    "The IPMI privilege level. `operator` can switch the power, and `user` can only read it. Default: `administrator`.",
  "bmc.kgKey":
    "The IPMI BMC key (Kg): up to 20 characters, or `0x` and hexadecimal digits. It is never shown. On the command line, give it as `@FILE`.",
  "bmc.command": "The name of a program in the directory `power` beside the configuration file.",
  "bmc.firmware":
    "The firmware type for a one-time network boot. Default: that of the last boot, otherwise `uefi`.",
  "bmc.recordConsole": "Keeps the serial console connected, so that its log is complete. Default: `false`.",
};
