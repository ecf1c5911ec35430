import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { newcArchive, readNewcArchive } from "../../../server/base/lib/cpio.ts";
import { alignedArchives, firmwareListPlace } from "../../../server/nodes/image/initrd/initrd.ts";

/** These are the aliases of real devices, by the name of their driver. */
export const deviceAliases = {
  bnx2x: "pci:v000014E4d0000168Esv0000103Csd0000339Dbc02sc00i00",
  qede: "pci:v00001077d00008070sv00001077sd00000011bc02sc00i00",
  ice: "pci:v00008086d0000159Bsv00008086sd00000003bc02sc00i00",
  cxgb4: "pci:v00001425d00005401sv00001425sd00000000bc02sc00i00",
  tg3: "pci:v000014E4d0000165Fsv00001028sd00001F5Bbc02sc00i00",
  r8169: "pci:v000010ECd00008168sv00001043sd00008677bc02sc00i00",
  mlx4_core: "pci:v000015B3d00001003sv000015B3sd00000050bc02sc00i00",
  mlx5_core: "pci:v000015B3d00001017sv000015B3sd00000020bc02sc00i00",
  ahci: "pci:v00008086d0000A182sv00001028sd00000716bc01sc06i01",
  xhci_pci: "pci:v00008086d0000A1AFsv00001028sd00000716bc0Csc03i30",
};

/** Returns the report of a machine with these devices and one NIC. */
export function hardwareWith(devices: readonly string[], cpu = "GenuineIntel-6-85-7", driver = "unknown") {
  return {
    cpu: { model: "Xeon", sockets: 1, cores: 4, threads: 4, mhz: 2600 },
    memoryBytes: 2 ** 34,
    nics: [{ name: "eth0", mac: "52:54:00:00:00:01", driver, port: 0, linkUp: true }],
    disks: [],
    identifiers: { cpus: [cpu], devices },
    kernel: "6.12",
    firmware: "bios" as const,
  };
}

/** Returns an Intel microcode update for one signature of CPUID, and for further ones in its extended table. */
export function intelUpdate(signature: number, ...further: number[]): Buffer {
  const update = Buffer.alloc(48 + 16 + (further.length === 0 ? 0 : 20 + 12 * further.length));
  update.writeUInt32LE(1, 0);
  update.writeUInt32LE(signature, 12);
  update.writeUInt32LE(16, 28);
  update.writeUInt32LE(update.length, 32);
  for (const [index, each] of further.entries()) update.writeUInt32LE(each, 48 + 16 + 20 + 12 * index);
  return update;
}

const directory = "/usr/lib/modules/6.12";

const modules = [
  ["drivers/net/ethernet/bnx2x", "mdio", "pci:v000014E4d0000168Esv*sd*bc*sc*i*"],
  ["drivers/net/ethernet/tg3", "libphy", "pci:v000014E4d0000165[0-9A-F]sv*sd*bc*sc*i*"],
  ["drivers/net/ethernet/r8169", "libphy", "pci:v000010ECd00008168sv*sd*bc*sc*i*"],
  ["drivers/net/ethernet/mlx4_core", "", "pci:v000015B3d00001003sv*sd*bc*sc*i*"],
  // Before Linux 6.6, mlx4_core loaded this module by name.
  ["drivers/net/ethernet/mlx4_en", "mlx4_core", ""],
  ["drivers/net/ethernet/board", "", "platform:board-eth"],
  ["drivers/net/mdio", "", ""],
  ["drivers/net/phy/libphy", "", ""],
  ["drivers/net/phy/realtek", "libphy", "mdio:0000000000011100110010??????????"],
  ["drivers/net/bonding/bonding", "", "rtnl-link-bond"],
  ["drivers/ata/ahci", "scsi_mod", "pci:v*d*sv*sd*bc01sc06i01*"],
  ["drivers/scsi/scsi_mod", "", ""],
  ["drivers/scsi/sd_mod", "scsi_mod", "scsi:t-0x00*"],
  ["drivers/char/tpm/tpm_crb", "", "acpi*:MSFT0101:*"],
  ["drivers/hid/usbhid", "", "usb:v*p*d*dc*dsc*dp*ic03isc*ip*in*"],
  ["fs/nfs/nfs", "", "fs-nfs"],
].map(([place = "", needs = "", alias = ""]) => ({
  name: place.replace(/.*\//, ""),
  file: `kernel/${place}.ko`,
  needs,
  alias,
}));

/** Returns a tiny initrd in the layout of `assembleInitrd`. */
export function wholeInitrd(): Buffer {
  const archive = (files: Record<string, string | Buffer>): Uint8Array =>
    newcArchive(
      Object.entries(files).map(([path, text]) => ({
        kind: "file",
        path,
        mode: 0o644,
        content: Buffer.from(text),
      })),
    ).subarray();
  const fileOf = (wanted: string): string => modules.find(({ name }) => name === wanted)?.file ?? "";
  const microcode = Buffer.concat([intelUpdate(0x50657), intelUpdate(0x606a6)]);
  return alignedArchives([
    archive({ "/kernel/x86/microcode/GenuineIntel.bin": microcode }),
    zstdCompressSync(archive({ "/init": "programs" })),
    zstdCompressSync(
      archive({
        ...Object.fromEntries(modules.map(({ name, file }) => [`${directory}/${file}`, name])),
        [`${directory}/modules.dep`]: modules
          .map(({ file, needs }) => `${file}: ${fileOf(needs)}\n`)
          .join(""),
        [`${directory}/modules.alias`]: modules
          .map(({ name, alias }) => alias && `alias ${alias} ${name}\n`)
          .join(""),
        [`${directory}/modules.softdep`]: "softdep r8169 pre: realtek\n",
        "/usr/lib/firmware/bnx2x/e2.fw": "firmware",
        [firmwareListPlace]: JSON.stringify({ bnx2x: ["/usr/lib/firmware/bnx2x/e2.fw"] }),
      }),
    ),
  ]);
}

/** Returns the names of the modules in the last archive of an initrd that was made from `wholeInitrd`. */
export function modulesIn(initrd: Uint8Array): string[] {
  const bytes = Buffer.from(initrd);
  const { files } = readNewcArchive(
    zstdDecompressSync(bytes.subarray(bytes.lastIndexOf("28b52ffd", undefined, "hex"))),
  );
  return files.flatMap(({ path }) => /(\w+)\.ko$/.exec(path)?.[1] ?? []).sort();
}
