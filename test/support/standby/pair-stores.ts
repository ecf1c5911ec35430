import { mkdirSync, rmdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { PairMachine } from "./head-pair.ts";
import type { PrivateStore } from "../images/private-store.ts";

/** Gives each head a copy of the store. The copies consist of hard links, so they stay on the store's file system. */
export async function copyStoreToHeads(images: PrivateStore, heads: readonly PairMachine[]): Promise<void> {
  mkdirSync(images.files);
  for (const head of heads) {
    const [link, store] = [join(head.member.directory, "images"), join(images.files, head.name)];
    await execa("cp", ["-al", images.store, store]);
    rmdirSync(link);
    symlinkSync(store, link);
  }
}
