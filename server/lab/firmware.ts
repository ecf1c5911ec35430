import { existsSync } from "node:fs";

export const firmwares = ["bios", "uefi"] as const;

/** What a machine starts with: SeaBIOS with iPXE in its card's ROM, or EDK2 with its own PXE client. */
export type Firmware = (typeof firmwares)[number];

/**
 * How a machine boots from its ports: by the card's own ROM, by EDK2's client, or by an iPXE that the machine itself has, as a
 * mainboard's setup has one.
 */
export type BootMethod = "card-rom" | "firmware-client" | "machine-ipxe";

/** Where Debian's `ovmf` has UEFI; 12 and 13 agree. */
export const uefiCode = "/usr/share/OVMF/OVMF_CODE_4M.fd";
export const uefiVariables = "/usr/share/OVMF/OVMF_VARS_4M.fd";

/** iPXE with every driver it has, for BIOS (Debian's `ipxe`). */
export const allDriversIpxe = "/usr/lib/ipxe/ipxe.lkrn";

/**
 * QEMU's default ROM of the virtual card (Debian's `ipxe-qemu`, 12's place and 13's): iPXE for BIOS, and for UEFI, where
 * it is not used. QEMU finds it by itself.
 */
const biosCardRom = ["/usr/lib/ipxe/qemu/efi-virtio.rom", "/usr/share/qemu/efi-virtio.rom"];

/** Firmware files that are not there, each with the Debian package that has it. */
export function missingFirmware(
  wanted: readonly Firmware[],
  boots: readonly BootMethod[],
  exists: (file: string) => boolean = existsSync,
): { file: string; debianPackage: string }[] {
  const needed = [
    { isWanted: boots.includes("card-rom"), places: biosCardRom, debianPackage: "ipxe-qemu" },
    { isWanted: boots.includes("machine-ipxe"), places: [allDriversIpxe], debianPackage: "ipxe" },
    { isWanted: wanted.includes("uefi"), places: [uefiCode], debianPackage: "ovmf" },
    { isWanted: wanted.includes("uefi"), places: [uefiVariables], debianPackage: "ovmf" },
  ];
  return needed
    .filter(({ isWanted, places }) => isWanted && !places.some(exists))
    .map(({ places, debianPackage }) => ({ file: places.join(" or "), debianPackage }));
}

/** Firmware of each of `count` machines: the list, over and over. */
export function firmwareOf(wanted: readonly Firmware[], index: number): Firmware {
  return wanted[index % wanted.length] ?? "bios";
}
