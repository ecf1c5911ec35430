import {
  type Stats,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  openSync,
  readSync,
  closeSync,
} from "node:fs";
import path from "node:path";
import type { ValidationError } from "../lib/errors.ts";
import type { ImageArchitecture } from "../model/image-architecture.ts";
import { type ImageDefinition, systemdInit } from "./definition.ts";
import { elfArchitecture } from "./node-binary.ts";

/** What a tree that somebody else has made says of itself. */
export type ForeignTree = {
  /** PRETTY_NAME or ID of os-release(5): `Fedora Linux 43`. */
  system: string;
  architecture: ImageArchitecture | undefined;
  /** What keeps it from being a node's image; `place`: what was looked for. */
  lacks: readonly ValidationError[];
};

/** Links followed before a path is taken for a loop, as Linux does (path_resolution(7)). */
const mostLinks = 40;

/**
 * Where a path leads inside the tree, as a process would see it that has the tree as its root: absolute links start at the
 * tree's root, and `..` stops there. Undefined when nothing is there.
 */
export function resolveInside(root: string, place: string): string | undefined {
  const waiting = place.split("/").filter((part) => part !== "");
  const way: string[] = [];
  let links = 0;
  for (let part = waiting.shift(); part !== undefined; part = waiting.shift()) {
    if (part === "." || part === "") continue;
    if (part === "..") {
      way.pop();
      continue;
    }
    const stat = statOf(path.join(root, ...way, part));
    if (stat === undefined) return undefined;
    if (!stat.isSymbolicLink()) {
      way.push(part);
      continue;
    }
    links += 1;
    if (links > mostLinks) return undefined;
    const target = readlinkSync(path.join(root, ...way, part));
    if (target.startsWith("/")) way.length = 0;
    waiting.unshift(...target.split("/"));
  }
  return path.join(root, ...way);
}

function statOf(place: string): Stats | undefined {
  try {
    return lstatSync(place);
  } catch {
    return undefined; // nothing there, or below a file
  }
}

/** Looks at a tree that is to be a node's by a definition; changes nothing, and follows no link out of it. */
export function inspectTree(
  root: string,
  { dracut, init }: Pick<ImageDefinition, "dracut" | "init">,
): ForeignTree {
  const lacks: ValidationError[] = [];
  const look: Look = {
    has: (...places) => places.some((place) => resolveInside(root, place) !== undefined),
    need: (isThere, place, message) => {
      if (!isThere) lacks.push({ path: [place], message });
    },
    entries: (place) => entriesOf(root, place),
  };
  if (dracut !== undefined) lookForInitrdContents(look, dracut.modules);
  // Another init is customize.sh's to bring.
  const hasInit = init !== systemdInit || look.has(init);
  look.need(hasInit, init, "systemd is not installed; it is required as the init system");
  // dracut is written in bash.
  const shell = dracut === undefined ? "/bin/sh" : "/usr/bin/bash";
  look.need(look.has(shell), shell, `${path.basename(shell)} is not installed`);
  lookForLibraries(look);
  return { system: systemOf(root), architecture: architectureOf(root, shell), lacks };
}

type Look = {
  has: (...places: readonly string[]) => boolean;
  need: (isThere: boolean, place: string, message: string) => void;
  entries: (place: string) => readonly string[];
};

/** A kernel, and what an initrd is made of by dracut. */
function lookForInitrdContents({ has, need, entries }: Look, dracutModules: readonly string[]): void {
  const kernels = entries("/usr/lib/modules");
  need(
    kernels.length === 1,
    "/usr/lib/modules",
    kernels.length === 0
      ? "no kernel found; install one (Debian: linux-image-amd64, Fedora: kernel)"
      : `expected one kernel, found ${kernels.length}; remove ${kernels.slice(1).join(", ")}`,
  );
  const [kernel = ""] = kernels;
  need(
    kernel === "" || has(`/boot/vmlinuz-${kernel}`, `/usr/lib/modules/${kernel}/vmlinuz`, "/boot/vmlinuz"),
    "/boot",
    `no vmlinuz found for kernel ${kernel}`,
  );
  need(
    has("/usr/bin/dracut"),
    "/usr/bin/dracut",
    "dracut is not installed; it is required to build the initrd",
  );
  need(
    has("/usr/sbin/mount.nfs", "/usr/bin/mount.nfs"),
    "/usr/sbin/mount.nfs",
    "no NFS client found; install one (Debian: nfs-common, Fedora: nfs-utils)",
  );
  const modules = entries("/usr/lib/dracut/modules.d").map((name) => name.replace(/^\d+/, ""));
  for (const name of modules.length === 0 ? [] : dracutModules) {
    need(
      modules.includes(name) || name === "provision",
      `/usr/lib/dracut/modules.d/*${name}`,
      "dracut module not found; install it (Debian and Fedora: dracut-network)",
    );
  }
}

function lookForLibraries({ has, need, entries }: Look): void {
  const libraries = ["/usr/lib", "/usr/lib64", ...entries("/usr/lib").map((name) => `/usr/lib/${name}`)];
  for (const [library, packages] of neededLibraries) {
    need(
      libraries.some((directory) => has(`${directory}/${library}`)),
      library,
      `library not found; the agent's Node.js runtime requires it (${packages})`,
    );
  }
}

const neededLibraries = [
  ["libc.so.6", "GNU C library; musl-based systems are not supported"],
  ["libstdc++.so.6", "Debian: libstdc++6, Fedora: libstdc++"],
  ["libatomic.so.1", "Debian: libatomic1, Fedora: libatomic"],
] as const;

function entriesOf(root: string, place: string): string[] {
  const found = resolveInside(root, place);
  if (found === undefined || !lstatSync(found).isDirectory()) return [];
  return readdirSync(found).sort();
}

function systemOf(root: string): string {
  const file = resolveInside(root, "/etc/os-release");
  if (file === undefined || !lstatSync(file).isFile()) return "unknown";
  const text = readFileSync(file, "utf8").slice(0, 10_000);
  const value = (key: string): string | undefined =>
    new RegExp(`^${key}="?(?<value>[^"\n]*)"?$`, "m").exec(text)?.groups?.["value"];
  return value("PRETTY_NAME") ?? value("ID") ?? "unknown";
}

function architectureOf(root: string, program: string): ImageArchitecture | undefined {
  const file = resolveInside(root, program);
  if (file === undefined || !lstatSync(file).isFile()) return undefined;
  const bytes = new Uint8Array(64);
  const descriptor = openSync(file, "r");
  try {
    return elfArchitecture(bytes.subarray(0, readSync(descriptor, bytes)));
  } finally {
    closeSync(descriptor);
  }
}
