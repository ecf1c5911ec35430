import { architectures, ownArchitecture } from "../../../common/architecture.ts";

/** The processor architectures that nodes and heads can have, by Debian's names. */
export const imageArchitectures = architectures;

export type ImageArchitecture = (typeof imageArchitectures)[number];

/** The architecture of this machine. */
export const hostArchitecture: ImageArchitecture = ownArchitecture;

/** The names that other programs use for an architecture. */
type ArchitectureNames = {
  /** The name in `uname -m`, RPM and QEMU. */
  machine: string;
  /** The name in `process.arch` and in Node's npm packages. */
  node: string;
  /** The GNU triplet: the prefix of cross compilers, and Debian's library directory. */
  triplet: string;
  /** The file name of glibc's dynamic loader. */
  dynamicLoader: string;
  /** The value of `e_machine` in an ELF header (elf(5)). */
  elfMachine: number;
};

export const architectureNames: Readonly<Record<ImageArchitecture, ArchitectureNames>> = {
  amd64: {
    machine: "x86_64",
    node: "x64",
    triplet: "x86_64-linux-gnu",
    dynamicLoader: "ld-linux-x86-64.so.2",
    elfMachine: 62,
  },
  arm64: {
    machine: "aarch64",
    node: "arm64",
    triplet: "aarch64-linux-gnu",
    dynamicLoader: "ld-linux-aarch64.so.1",
    elfMachine: 183,
  },
};

/** Accepts Debian's, the kernel's and Node's name of an architecture. Returns undefined for any other text. */
export function parseArchitecture(text: string): ImageArchitecture | undefined {
  return imageArchitectures.find((each) =>
    [each, architectureNames[each].machine, architectureNames[each].node].includes(text),
  );
}
