import { exportsFile, unexportListed } from "../../netboot/nfs/kernel.ts";
import { openFilesList } from "../../netboot/nfs/open-files.ts";
import { tuningFile } from "../../netboot/nfs/service-tuning.ts";
import { removeFile } from "./files.ts";
import type { Session } from "./session.ts";

/** Removes the exports and the files that a stopped or crashed head has left for the kernel's NFS server. */
export async function removeLeftoverExports(session: Session, searchPath = ""): Promise<void> {
  const { root, dryRun } = session;
  if (root.isThisMachine && !dryRun && root.exists(exportsFile))
    await unexportListed(root.locate(exportsFile), searchPath);
  for (const file of [exportsFile, tuningFile, openFilesList].filter((each) => root.exists(each))) {
    if (!dryRun) removeFile(root.locate(file));
    session.removed.add(root.locate(file));
    session.report({ action: "remove", type: "file", name: file });
  }
}
