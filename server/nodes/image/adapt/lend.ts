import path from "node:path";
import { AppError } from "../../../base/lib/errors.ts";
import { runtimePlace } from "../../../state/model/image-system.ts";
import type { Tree } from "../foreign-tree.ts";

// Gives an imported tree the programs that a node needs and the tree lacks. They come from debian-13 with their own C library, so they
// run on any distribution. A package that is installed later overwrites the small script that starts a lent program.

/** images/common/list-programs writes this file into the lending image. */
export const lendableListPlace = "/usr/lib/provision/lendable-programs";

const lentDirectory = "/usr/lib/provision/lent";

/** The agent's runtime is here if it needs lent libraries. `runtimePlace` is then the script that starts it. */
export const lentNodePlace = `${lentDirectory}/bin/node`;

const programDirectories = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/** Files that a program does not work without. */
const companions: Readonly<Record<string, readonly string[]>> = {
  "mount.nfs": ["/etc/netconfig", "/etc/protocols", "/etc/services"],
  mdadm: ["/lib/udev/rules.d/63-md-raid-arrays.rules"],
  "mkfs.ext4": ["/etc/mke2fs.conf"],
};

type Program = { name: string; file: string; libraries: readonly string[] };

/** Returns the path in the tree of a library in one of the dynamic loader's default directories. */
export function findLibrary(tree: Tree, name: string): string | undefined {
  const multiarch = (top: string): string[] =>
    tree
      .list(top)
      .filter((entry) => /^(?:x86_64|aarch64)-linux-gnu$/.test(entry))
      .map((entry) => `${top}/${entry}`);
  return [...multiarch("/usr/lib"), ...multiarch("/lib"), "/usr/lib64", "/lib64", "/usr/lib", "/lib"]
    .map((directory) => `${directory}/${name}`)
    .find((place) => tree.file(place) !== undefined);
}

/** Lends every program that the tree lacks, and returns their names. */
export function lendPrograms(tree: Tree, lender: Tree): string[] {
  const missing = lendablePrograms(lender).filter(
    ({ name }) =>
      name !== "node" && !programDirectories.some((directory) => tree.has(`${directory}/${name}`)),
  );
  for (const program of missing) {
    // mount and the kernel look for their helpers in /sbin, whether or not /usr is merged.
    const place = `${program.file.includes("/sbin/") ? "/sbin" : "/bin"}/${program.name}`;
    install(tree, lender, program, { source: fileOf(lender, program.file), place });
    for (const file of companions[program.name] ?? []) {
      // mdadm's udev rule must find the program in a tree without a merged /usr too.
      if (lender.has(file) && !tree.has(file))
        tree.write(file, lender.text(file).replaceAll("/usr/sbin/", "/sbin/"));
    }
  }
  return missing.map(({ name }) => name);
}

/** Installs the agent's runtime, with the libraries that the tree lacks for it. */
export function installNode(tree: Tree, lender: Tree, nodeBinary: string): void {
  const node = lendablePrograms(lender).find(({ name }) => name === "node");
  const has = (library: string): boolean => findLibrary(tree, library) !== undefined;
  if (node !== undefined && !(has("libstdc++.so.6") && has("libgcc_s.so.1"))) {
    // Debian's C++ library needs Debian's C library.
    install(tree, lender, node, { source: nodeBinary, place: runtimePlace });
    return;
  }
  tree.copy(nodeBinary, runtimePlace, 0o755);
  const [libc, atomic] = [findLibrary(tree, "libc.so.6"), findLibrary(lender, "libatomic.so.1")];
  if (has("libatomic.so.1") || libc === undefined || atomic === undefined) return;
  // This library works with any supported C library. It gets the names that its package would give it.
  const source = fileOf(lender, atomic);
  tree.copy(source, `${path.dirname(libc)}/${path.basename(source)}`, 0o644);
  tree.link(`${path.dirname(libc)}/libatomic.so.1`, path.basename(source));
}

function install(
  tree: Tree,
  lender: Tree,
  { name, libraries }: Program,
  { source, place }: { source: string; place: string },
): void {
  for (const library of libraries)
    tree.copy(fileOf(lender, library), `${lentDirectory}/lib/${path.basename(library)}`, 0o755);
  tree.copy(source, `${lentDirectory}/bin/${name}`, 0o755);
  writeStarter(tree, name, place);
}

/** Writes the script that starts a lent program. */
export function writeStarter(tree: Tree, name: string, place: string): void {
  const loader = `${lentDirectory}/lib/${tree.list(`${lentDirectory}/lib`).find((each) => each.startsWith("ld-linux"))}`;
  const script = `#!/bin/sh
# Provision added this program, because the image lacks it. It runs with libraries of its own.
exec ${loader} --library-path ${lentDirectory}/lib ${lentDirectory}/bin/${name} "$@"
`;
  tree.write(place, script, 0o755);
}

function lendablePrograms(lender: Tree): Program[] {
  return lender
    .text(lendableListPlace)
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => {
      const [file = "", ...libraries] = line.split(" ");
      return { name: path.basename(file), file, libraries };
    });
}

function fileOf(lender: Tree, place: string): string {
  const file = lender.file(place);
  if (file !== undefined) return file;
  throw new AppError("environment", `${place} is missing from ${lender.root}`, {
    hint: "provision build-image debian-13 --force",
  });
}
