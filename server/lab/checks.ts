import { existsSync, readFileSync } from "node:fs";
import { AppError, type ValidationError } from "../lib/errors.ts";
import { imageNameOf } from "../model/image-reference.ts";
import type { ImageVersion } from "../model/image.ts";
import { type BootMethod, type Firmware, missingFirmware } from "./firmware.ts";
import { qemuProgram } from "./machine.ts";
import { findProgram } from "../system/processes.ts";
import { codeBufferMiB } from "./qemu.ts";

/** What a lab needs of the machine it runs on. */
export type LabNeeds = {
  firmware: readonly Firmware[];
  /** Of each machine. */
  memoryMiB: readonly number[];
  /** How each boots. */
  boots: readonly BootMethod[];
  image: string;
  imageStore: string;
  findImage: (store: string, reference: string) => ImageVersion | undefined;
};

/** What the machine has. */
export type LabHost = {
  isRoot: boolean;
  exists: (file: string) => boolean;
  findProgram: (name: string) => string | undefined;
  availableMiB: number;
};

export function readLabHost(searchPath: string): LabHost {
  return {
    isRoot: process.getuid?.() === 0,
    exists: existsSync,
    findProgram: (name) => findProgram(name, searchPath),
    availableMiB: availableMiB(),
  };
}

/** Returns the available memory of this machine in MiB. */
export function availableMiB(): number {
  return parseAvailableMiB(readFileSync("/proc/meminfo", "utf8"));
}

/** proc(5): MemAvailable, in KiB. */
export function parseAvailableMiB(meminfo: string): number {
  return Math.floor(Number(/^MemAvailable: +(\d+) kB$/m.exec(meminfo)?.[1] ?? 0) / 1024);
}

/** The head with its NFS server. */
const headMiB = 350;
/** QEMU itself, beside the machine's memory and the buffer of translated code. */
const qemuMiB = 100;

/** What machines of so much memory take of this one's, with the head. */
export function neededMiB(machines: readonly number[]): number {
  return headMiB + sum(machines) + machines.length * (codeBufferMiB + qemuMiB);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}

const programs: readonly { name: string; debianPackage: string }[] = [
  { name: "ip", debianPackage: "iproute2" },
  { name: qemuProgram, debianPackage: "qemu-system-x86" },
  { name: "ssh", debianPackage: "openssh-client" },
  { name: "ssh-keygen", debianPackage: "openssh-client" },
  { name: "ganesha.nfsd", debianPackage: "nfs-ganesha" },
];

/** Returns every unmet requirement for creating the lab. */
export function labFaults(needs: LabNeeds, has: LabHost): ValidationError[] {
  const missing = [
    ...programs
      .filter(({ name }) => has.findProgram(name) === undefined)
      .map(({ name, debianPackage }) => ({ thing: name, debianPackage })),
    ...missingFirmware(needs.firmware, needs.boots, has.exists).map(({ file, debianPackage }) => ({
      thing: file,
      debianPackage,
    })),
  ];
  const needed = neededMiB(needs.memoryMiB);
  const image = needs.findImage(needs.imageStore, needs.image);
  return [
    ...(has.isRoot
      ? []
      : [{ path: ["user"], message: "root is required to create network namespaces and devices; use sudo" }]),
    ...missing.map(({ thing, debianPackage }) => ({
      path: [thing],
      message: `not found; install the Debian package ${debianPackage} or run provision setup`,
    })),
    ...(has.exists("/dev/net/tun")
      ? []
      : [
          {
            path: ["/dev/net/tun"],
            message: "not found; run modprobe tun, or pass the device to the container",
          },
        ]),
    ...(image === undefined
      ? [
          {
            path: ["image"],
            message: `${needs.image} not found in ${needs.imageStore}; build it with ${buildCommand(needs)}`,
          },
        ]
      : image.architecture === "amd64"
        ? []
        : [
            {
              path: ["image"],
              message: `${needs.image} is built for ${image.architecture}, but lab machines are amd64`,
            },
          ]),
    ...(has.availableMiB >= needed
      ? []
      : [
          {
            path: ["memory"],
            message: `${needs.memoryMiB.length} machines (${sum(needs.memoryMiB)} MiB) and the head need about ${needed} MiB, but only ${has.availableMiB} MiB are available`,
          },
        ]),
  ];
}

function buildCommand({ image, imageStore }: LabNeeds): string {
  const store = imageStore === "/var/lib/provision/images" ? "" : ` --image-store ${imageStore}`;
  return `provision build-image ${imageNameOf(image)}${store}`;
}

/** @throws AppError("environment") with every unmet requirement */
export function checkLab(needs: LabNeeds, has: LabHost): void {
  const faults = labFaults(needs, has);
  if (faults.length > 0) throw new AppError("environment", "cannot create a lab on this machine", { faults });
}
