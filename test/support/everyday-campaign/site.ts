import assert from "node:assert/strict";
import { readFileSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { scaled } from "../general/time-limit.ts";

export const image = "debian-13";
export const dataDirectory = "/srv/data";

/** A machine as an administrator at the rack sees it. No method depends on its name or its IP address. */
export type Machine = {
  label: string;
  mac: string;
  /** The settings that its node needs. With `filesystems`, it has `dataDirectory`. With `boot`, it runs its own system. */
  settings: Record<string, unknown>;
  isOn: () => boolean;
  switchPower: (state: "on" | "off") => Promise<void>;
  /** Moves the disks to a machine with another MAC address, which takes this one's place. */
  exchange: (mac: string) => Promise<void>;
  renewLease: () => Promise<void>;
  /** Runs a script in the node's root directory. Returns undefined while the machine runs no system. */
  sh: (script: string) => Promise<string | undefined>;
};

/** A head with machines. At first they are off, and the inventory is empty. */
export type Site = {
  machines: Machine[];
  /** The head's network namespace, its address in a /24, and its files. */
  head: Record<
    "namespace" | "address" | "domain" | "config" | "agentSocket" | "stateDirectory" | "etc" | "imageStore",
    string
  >;
  startHead: () => Promise<void>;
  stopHead: (signal: "SIGTERM" | "SIGKILL") => Promise<void>;
  /** Kills all of the head's processes, and discards what they have not synced. Only some sites can do that. */
  cutHeadPower?: () => Promise<void>;
  /** The time in which the cluster must settle after a task, and the shortest pause between two looks of the judge. */
  patience: { seconds: number; pauseMs: number };
  /** Returns the ends of the logs of the head and the machines. */
  evidence: () => string;
};

/** Polls until `pending` returns no line. @throws with its last lines when the site's patience ends */
export async function waitOut({ patience }: Site, pending: () => Promise<string[]>): Promise<void> {
  const startedMs = performance.now();
  for (let lines = await pending(); lines.length > 0; lines = await pending()) {
    const waitedMs = performance.now() - startedMs;
    assert.ok(waitedMs < scaled(patience.seconds * 1000), lines.join("\n"));
    // On a busy host, frequent looks would delay what they wait for.
    await sleep(patience.pauseMs + waitedMs / 10);
  }
}

/** Adds an untagged copy of the image's current version, which stands for a new build. Returns both versions, the current one first. */
export async function addImageVersion(store: string): Promise<string[]> {
  const current = readlinkSync(join(store, image, "current"));
  const version = current.replace(/-.*/, "-0000c0de");
  await execa("cp", ["-al", join(store, image, current), join(store, image, version)]);
  const file = join(store, image, version, "manifest.json");
  const manifest = JSON.parse(readFileSync(file, "utf8"));
  // The file is a hard link to the original.
  rmSync(file);
  writeFileSync(file, JSON.stringify({ ...manifest, version, builtAtMs: manifest.builtAtMs + 1 }));
  // A power cut of the head must lose only what the product has left unsynced.
  await execa("sync", ["--file-system", store]);
  return [current, version];
}
