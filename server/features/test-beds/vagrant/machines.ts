import { existsSync } from "node:fs";
import { foldNames } from "../../../../common/fold-names.ts";
import { machineMac } from "../lab/addresses.ts";
import { znyxSlot } from "../lab/boot-loader.ts";
import type { Firmware } from "../lab/firmware.ts";
import type { LabPort } from "../lab/hardware.ts";
import { type LabAddresses, pairAddresses } from "../lab/lab-subnet.ts";
import type { WantedMachine } from "../lab/machines.ts";
import { labMembers } from "../lab/paths.ts";
import { type Accelerator, codeBufferMiB, emulatedCpu } from "../lab/qemu.ts";
import { buildHardware, portsPerZnyxCard } from "../lab/wanted-hardware.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type { Config } from "../../../state/config/config.ts";
import type { Description } from "../../../state/model/description.ts";
import { parseReference } from "../../../state/model/image-reference.ts";
import { lineagesOf } from "../../../state/model/lineage.ts";
import { headConfig } from "./head-config.ts";
import { defaultImage, headPackages } from "./head-contents.ts";

/** What the Ruby files in vagrant/provision need to define the machines. Projects keep their copy of them, so only add fields. */
export type VagrantMachines = {
  accelerator: Accelerator;
  /** Absent with KVM. */
  emulation?: { cpu: string; codeBufferMiB: number; headCodeBufferMiB: number };
  head: {
    name: string;
    /** Of the NIC on the cluster network. */
    mac: string;
    /** With the prefix length. */
    address: string;
    memoryMiB: number;
    /** The configuration file. The Vagrantfile adds the SSH key and the name of the NIC. */
    config: string;
    /** The images that must exist before the site is applied. */
    images: readonly string[];
    packages: readonly string[];
    /** With two heads, `address` moves between them, and this is the machine's own. */
    ownAddress?: string;
    takeoverSeconds?: number;
  };
  /** The standby and the witness, if there are two heads. */
  joiners?: readonly { name: string; role: "head" | "witness"; mac: string; ownAddress: string }[];
  nodes: readonly VagrantNode[];
  /** The text that the head applies. */
  clusterFile: string;
  /** Absent if that text is all that the head needs. */
  site?: VagrantSite;
  notes: readonly string[];
};

/** The directory that the head applies, with `clusterFile` as its cluster.yaml. */
export type VagrantSite = {
  directory: string;
  /** The names in the directory that must not be applied. */
  excluded: readonly string[];
  /** The octal mode of the cluster file, which `apply` compares with those of the files beside it. */
  fileMode: string;
  /** Changes with any applied file other than the cluster file. */
  digest: string;
  /** The images that the site defines and a virtual machine boots. */
  images: readonly string[];
  /** The range of the virtual machines that run Slurm, or an empty string. */
  slurmNodes: string;
};

type TestCluster = {
  text: string;
  description: Description;
  files: Omit<VagrantSite, "images" | "slurmNodes"> | undefined;
  exceptions: Partial<Config["testCluster"]>;
  definedImages: readonly string[];
  slurmNodes: readonly string[];
};

type VagrantNode = {
  name: string;
  /** Absent if the head assigns it. */
  ip?: string;
  firmware: Firmware;
  firmwareFile?: string;
  memoryMiB: number;
  cpus: number;
  /** The first one boots. Those of a ZNYX card have a fixed PCI address behind its bridge. */
  nics: readonly { mac: string; model: string; bus?: number; slot?: number }[];
  disks: readonly { bytes: number; serial: string; model?: string; rotational: boolean }[];
};

export const headMemoryMiB = 1024;

/** A head runs much more code than a node. With a node's buffer, QEMU discards all translated code several times a minute. */
const headCodeBufferMiB = 512;

const headName = "pc1";

/** An emulated head can be silent for a long time without having failed. */
const takeoverSeconds = { kvm: 3, tcg: 30 };

/**
 * The places of UEFI firmware on Debian, Fedora and Arch. It gets no file for its variables and keeps them in RAM, so
 * `vagrant destroy` has no NVRAM file to leave behind.
 */
const uefiFiles = [
  "/usr/share/ovmf/OVMF.fd",
  "/usr/share/edk2/ovmf/OVMF_CODE.fd",
  "/usr/share/edk2/ovmf/OVMF_CODE_4M.qcow2",
  "/usr/share/edk2/x64/OVMF.4m.fd",
] as const;

/** The subnet through which vagrant-libvirt reaches the head. */
const managementPrefix = "192.168.121.";

/** Describes the head, and the machines that the lab would create for the cluster file. */
export function vagrantMachines(
  cluster: TestCluster,
  lab: { machines: readonly WantedMachine[]; addresses: LabAddresses; notes: readonly string[] },
  accelerator: Accelerator,
  heads = 1,
): VagrantMachines {
  const own = heads === 2 ? pairAddresses(lab.addresses) : undefined;
  checkNodes(cluster.description, own === undefined ? [headName] : labMembers);
  const { address, prefixBits } = lab.addresses;
  const position = new Map(cluster.description.nodes.map(({ name }, at) => [name, at + 1]));
  const names = new Set(lab.machines.map(({ name }) => name));
  const booted = imagesOf(cluster.description, names);
  const isDefined = (reference: string): boolean => {
    const { name = reference, version } = parseReference(reference) ?? {};
    return version === undefined && cluster.definedImages.includes(name);
  };
  const { groups, nodes } = cluster.description;
  const named = [...groups, ...nodes].flatMap(({ image }) => image ?? []);
  return {
    accelerator,
    ...(accelerator === "tcg" ? { emulation: { cpu: emulatedCpu, codeBufferMiB, headCodeBufferMiB } } : {}),
    head: {
      name: headName,
      mac: machineMac(0),
      address: `${address}/${prefixBits}`,
      memoryMiB: headMemoryMiB,
      config: headConfig(lab.addresses, accelerator, cluster.description, cluster.exceptions),
      images: [...new Set([...booted, ...named])].filter((image) => !isDefined(image)),
      packages: headPackages,
      ...(own && { ownAddress: `${own.pc1}/${prefixBits}`, takeoverSeconds: takeoverSeconds[accelerator] }),
    },
    ...(own && {
      joiners: [
        { name: "pc2", role: "head", mac: machineMac(0, 2), ownAddress: `${own.pc2}/${prefixBits}` },
        {
          name: "witness",
          role: "witness",
          mac: machineMac(0, 3),
          ownAddress: `${own.witness}/${prefixBits}`,
        },
      ],
    }),
    // Numbered by their position in the file, so that selecting other nodes changes no MAC address or serial number.
    nodes: lab.machines.map((machine) =>
      nodeOf(machine, 1 + (((position.get(machine.name) ?? 1) - 1) % 255)),
    ),
    clusterFile: cluster.text,
    ...(cluster.files && {
      site: {
        ...cluster.files,
        images: booted.filter(isDefined),
        slurmNodes: foldNames(cluster.slurmNodes.filter((name) => names.has(name))),
      },
    }),
    notes: lab.notes,
  };
}

function checkNodes({ nodes }: Description, reserved: readonly string[]): void {
  const errors = nodes.flatMap(({ name, ip, macs }) =>
    [
      reserved.includes(name)
        ? `is the name of ${name === headName ? "the head" : "a member"}; rename the node`
        : undefined,
      macs.includes(machineMac(0)) ? `${machineMac(0)} is the MAC address of the head` : undefined,
      ip?.startsWith(managementPrefix) === true
        ? `${ip} is in ${managementPrefix}0/24, which Vagrant uses to reach the head`
        : undefined,
    ].flatMap((message) => (message === undefined ? [] : [{ path: ["nodes", name], message }])),
  );
  if (errors.length > 0)
    throw new AppError("invalid", "the cluster file cannot be used with Vagrant", { errors });
}

function nodeOf({ name, ip, hardware }: WantedMachine, index: number): VagrantNode {
  const { firmware, memoryMiB, cpus, ports, disks } = buildHardware(hardware, index);
  const cardPorts = ports.filter(({ model }) => model === "tulip");
  const pciAddress = (port: LabPort): { bus: number; slot: number } => ({
    bus: 1 + Math.floor(cardPorts.indexOf(port) / portsPerZnyxCard),
    slot: znyxSlot(port.port),
  });
  if (ports[0]?.model === "tulip") {
    throw new AppError(
      "invalid",
      `${name} has only ZNYX NICs, and libvirt's firmware cannot boot from them`,
      {
        hint: "add an interface with card: onboard to the node",
      },
    );
  }
  return {
    name,
    ...(ip === undefined ? {} : { ip }),
    firmware,
    ...(firmware === "uefi"
      ? { firmwareFile: uefiFiles.find((file) => existsSync(file)) ?? uefiFiles[0] }
      : {}),
    memoryMiB,
    cpus,
    nics: ports.map((port) => ({
      mac: port.mac,
      model: port.model,
      ...(port.model === "tulip" ? pciAddress(port) : {}),
    })),
    disks: disks.map(({ bytes, serial, model, rotational }) => ({
      bytes,
      serial,
      ...(model === undefined ? {} : { model }),
      rotational,
    })),
  };
}

function imagesOf({ groups, nodes }: Description, names: ReadonlySet<string>): string[] {
  const byName = new Map(groups.map((group) => [group.name, group]));
  const lineage = lineagesOf((name) => byName.get(name));
  const images = nodes
    .filter(({ name }) => names.has(name))
    .map(
      (node) =>
        node.image ??
        lineage(node.groups).find(({ group }) => group.image !== undefined)?.group.image ??
        defaultImage,
    );
  return [...new Set(images)];
}
