import path from "node:path";
import { type Tree, pathsText } from "../foreign-tree.ts";

// Lists the files that belong to one machine. Every node gets the same image, and every machine on the node network can read it.

type Subject = keyof typeof subjects;

const subjects = {
  keys: "keys and credentials, because every machine on the node network can read an image",
  identity: "identifiers that all nodes would share",
  network: "the source's network configuration, because the head configures each node's network",
  disks: "the source's disks and mounts; use the settings mounts and storage instead",
  memory: "swap files, dumps and command histories, which can contain secrets",
};

type Row = {
  /** A row without a subject lists leftovers, which no note names. */
  subject?: Subject;
  /** If true, only an installed machine has these by accident. A definition or a shell can add them on purpose. */
  onlyInSource?: true;
  /** `*` matches any part of one name, and `~` is each home directory. */
  patterns: string;
};

const rows: readonly Row[] = [
  {
    subject: "keys",
    patterns: `/etc/ssh/ssh_host_* /etc/dropbear/*_host_key* /etc/dropbear*/initramfs/*_host_key* /etc/munge/munge.key
      /var/lib/dkms/mok.key /var/lib/shim-signed/mok/MOK.priv /etc/pki/akmods/private/*
      /var/lib/systemd/credential.secret /var/lib/NetworkManager/secret_key`,
  },
  {
    subject: "identity",
    patterns: "/etc/nvme/hostnqn /etc/nvme/hostid /etc/iscsi/initiatorname.iscsi /etc/hostid",
  },
  {
    patterns: `/etc/passwd- /etc/group- /etc/shadow- /etc/gshadow- /etc/subuid- /etc/subgid- /etc/.pwd.lock
      /var/lib/dbus/machine-id /var/lib/systemd/random-seed /var/lib/urandom/random-seed /var/cache/ldconfig/aux-cache`,
  },
  {
    subject: "keys",
    onlyInSource: true,
    patterns: `/etc/*.keytab /etc/krb5kdc/stash /etc/slurm*/*.key /var/spool/slurm*/*.key /etc/ceph/*keyring /etc/ceph/*.secret
      /etc/wireguard/* /etc/ssl/private/* /etc/pki/tls/private/* /etc/cryptsetup-keys.d/* /etc/credstore*/* /etc/ipsec.secrets
      /etc/condor/passwords.d/* /etc/condor/tokens.d/* /etc/provision/* /etc/security/opasswd /var/backups/*shadow*
      /var/lib/sss/db/* /var/lib/sss/secrets/* /var/lib/samba/private/* /var/lib/tailscale/* /var/lib/cloud/instances
      ~/.ssh/id_* ~/.gnupg/private-keys-v1.d ~/.netrc ~/.git-credentials ~/.pgpass ~/.my.cnf ~/.docker/config.json
      ~/.kube/config ~/.aws/credentials /root/*-ks.cfg`,
  },
  {
    subject: "identity",
    onlyInSource: true,
    patterns: `/etc/machine-info /etc/salt/minion_id /etc/pki/consumer/* /etc/insights-client/machine-id /var/lib/nfs/sm/*
      /var/lib/dhcp/*.lease* /var/lib/dhclient/* /var/lib/dhcpcd/* /var/lib/NetworkManager/*.lease`,
  },
  {
    subject: "network",
    onlyInSource: true,
    patterns: `/etc/systemd/network/* /etc/NetworkManager/system-connections/* /etc/netplan/* /etc/network/interfaces
      /etc/network/interfaces.d/* /etc/sysconfig/network*/ifcfg-* /etc/sysconfig/network*/route* /etc/sysconfig/network*/rule*
      /etc/udev/rules.d/*-persistent-net.rules /etc/udev/rules.d/*-persistent-ipoib.rules`,
  },
  {
    subject: "disks",
    onlyInSource: true,
    patterns: `/etc/fstab /etc/crypttab /etc/lvm/devices/* /etc/multipath/wwids /etc/multipath/bindings /etc/zfs/zpool.cache
      /etc/iscsi/nodes/* /var/lib/iscsi/nodes/*`,
  },
  {
    subject: "memory",
    onlyInSource: true,
    patterns: "/swapfile /swap.img /var/crash/* /var/lib/systemd/coredump/*",
  },
  { subject: "memory", patterns: "~/.*_history ~/.viminfo ~/.lesshst" },
];

/** Programs fail without these files, so they get a content that describes no machine. */
const neutralContent: Readonly<Record<string, string>> = {
  "/etc/fstab": "",
  "/etc/network/interfaces": "source /etc/network/interfaces.d/*\nauto lo\niface lo inet loopback\n",
};

/** Matches a line of a configuration file that says nothing about a machine. */
const neutralLine = /^\s*(?:#|$|auto lo$|iface lo inet6? loopback$|source(?:-directory)? |GenerateName=yes$)/;

/** Larger files are neither keys nor empty configurations. */
const smallFileBytes = 64 * 1024;

/**
 * Removes what belongs to one machine, and returns sentences that name it. A `source` has come from elsewhere, and loses more than
 * a finished `version`.
 */
export function removeMachineFiles(tree: Tree, stage: "source" | "version"): string[] {
  const found = rows
    .filter(({ onlyInSource }) => stage === "source" || !onlyInSource)
    .flatMap(({ subject, patterns }) =>
      patterns
        .split(/\s+/)
        .flatMap((pattern) => matches(tree, pattern))
        .filter((place) => subject === undefined || !isNeutral(tree, place))
        .map((place) => ({ subject, place })),
    );
  for (const { place } of found) {
    tree.remove(place);
    const content = neutralContent[place];
    if (content !== undefined) tree.write(place, content);
    // Debian's iscsid needs this line to generate a name. Enterprise Linux generates one if the file is missing.
    if (place.endsWith("/initiatorname.iscsi") && tree.has("/etc/debian_version"))
      tree.write(place, "GenerateName=yes\n", 0o600);
  }
  if (stage === "source") {
    for (const place of smallFiles(tree, machineDirectories).filter((each) => isKeyFile(tree, each))) {
      tree.remove(place);
      found.push({ subject: "keys", place });
    }
  }
  return Object.entries(subjects).flatMap(([name, text]) => {
    const places = found.flatMap(({ subject, place }) => (subject === name ? [place] : []));
    return places.length === 0 ? [] : [`removed ${text}: ${pathsText(places)}`];
  });
}

/** A private key in these directories is the machine's own. Elsewhere, it may be part of a program. */
const machineDirectories = ["/etc", "/root", "/home", "/var"];

const privateKey = /^-----BEGIN [A-Z ]*PRIVATE KEY(?: BLOCK)?-----\r?$/m;
const password =
  /^\s*(?:ldap_default_authtok|bindpw|StoragePass|node\.session\.auth\.password|password\s*=|machine .* password)[\s=]*[^\s=]/m;

/** Returns sentences that name the secrets that remain in a version. */
export function remainingSecrets(tree: Tree): string[] {
  const files = smallFiles(tree, [...machineDirectories, "/opt", "/srv", "/usr/local/etc"]).filter(
    (place) => {
      if (place.endsWith(".keytab")) return true;
      if (!place.startsWith("/etc/")) return isKeyFile(tree, place);
      const text = tree.text(place);
      return privateKey.test(text) || password.test(text);
    },
  );
  const accounts = [...tree.text("/etc/shadow").matchAll(/^([^:\n]+):!*\$/gm)].map(([, name = ""]) => name);
  const readable = "every machine on the node network can read";
  return [
    ...(files.length === 0 ? [] : [`${readable} the keys or passwords in ${pathsText(files)}`]),
    ...(accounts.length === 0 ? [] : [`${readable} the password hashes of ${pathsText(accounts)}`]),
  ];
}

/** Returns true for a PEM file with a private key, but not for a program or a document that quotes one. */
function isKeyFile(tree: Tree, place: string): boolean {
  return (
    /^(?:-----BEGIN |Bag Attributes)/.test(tree.readStart(place, 16).toString("latin1")) &&
    privateKey.test(tree.text(place))
  );
}

function smallFiles(tree: Tree, directories: readonly string[]): string[] {
  return directories
    .flatMap((directory) => tree.filesBelow(directory))
    .filter((place) => tree.linkTarget(place) === undefined && isSmallFile(tree, place));
}

function isSmallFile(tree: Tree, place: string): boolean {
  return (tree.size(place) ?? Infinity) <= smallFileBytes;
}

/** Returns true for a mask, for the loopback interface, and for a file as a package installs it. */
function isNeutral(tree: Tree, place: string): boolean {
  if (tree.linkTarget(place) === "/dev/null" || path.basename(place) === "ifcfg-lo") return true;
  // The first bytes of a binary key can look like a comment by chance.
  const text = isSmallFile(tree, place) ? tree.text(place) : "\0";
  return /^[\t\n -~]*$/.test(text) && text.split("\n").every((line) => neutralLine.test(line));
}

function matches(tree: Tree, pattern: string): string[] {
  if (pattern.startsWith("~"))
    return ["/root", "/home/*"].flatMap((home) => matches(tree, pattern.replace("~", home)));
  let places = [""];
  for (const part of pattern.split("/").slice(1)) {
    const name = new RegExp(
      `^${part
        .split("*")
        .map((text) => RegExp.escape(text))
        .join(".*")}$`,
      "s",
    );
    places = places.flatMap((directory) =>
      tree.list(`${directory}/`).flatMap((each) => (name.test(each) ? [`${directory}/${each}`] : [])),
    );
  }
  return places;
}
