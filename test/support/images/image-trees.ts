import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { ImageArchitecture } from "../../../server/state/model/image-architecture.ts";
import { writeFiles } from "./apt-repository.ts";

export const osRelease = {
  debian: { "etc/os-release": "ID=debian\n" },
  ubuntu: { "etc/os-release": "ID=ubuntu\nID_LIKE=debian\n" },
  rocky: { "etc/os-release": 'ID="rocky"\nID_LIKE="rhel centos fedora"\n' },
  fedora: { "etc/os-release": "ID=fedora\n" },
} as const;

/** Returns empty files with these paths, for `writeFiles`. */
export function emptyFiles(...paths: string[]): Record<string, string> {
  return Object.fromEntries(paths.map((path) => [path, ""]));
}

/** Returns a directory with these files, which is removed after the test. */
export function temporaryTree(context: TestContext, files: Readonly<Record<string, string>> = {}): string {
  const root = mkdtempSync(join(tmpdir(), "provision-tree-"));
  context.after(() => rmSync(root, { recursive: true }));
  writeFiles(root, files);
  return root;
}

export type StoredImage = {
  name: string;
  architecture: ImageArchitecture;
  files: Readonly<Record<string, string>>;
  packages?: readonly string[];
  packageVersion?: string;
};

/** Adds the current version of an image to a store. */
export function storeImage(
  store: string,
  { name, architecture, files, packages = [], packageVersion = "24.11.5-1" }: StoredImage,
): void {
  const version = "20260101-0000000a";
  const manifest = {
    name,
    version,
    architecture,
    suite: "test",
    kernelVersion: "6.12",
    initrdFeatures: ["tls"],
    kernelArguments: [],
    builtAtMs: 1,
    inputsDigest: "a",
    rootDigest: "b",
    bytes: 1,
    node: { sha256: "0" },
    packages: Object.fromEntries(packages.map((each) => [each, packageVersion])),
  };
  writeFiles(join(store, name, version), { "manifest.json": JSON.stringify(manifest) });
  writeFiles(join(store, name, version, "rootfs"), files);
  symlinkSync(version, join(store, name, "current"));
}
