import { exportsFile, unexportListed } from "../../netboot/nfs/kernel.ts";
import { removeFile } from "./files.ts";
import type { Session } from "./session.ts";

/** Removes the exports that a stopped or crashed head has left in the kernel's NFS server for its nodes. */
export async function removeLeftoverExports(session: Session, searchPath = ""): Promise<void> {
  const { root, dryRun } = session;
  if (!root.exists(exportsFile)) return;
  const listed = root.locate(exportsFile);
  if (root.isThisMachine && !dryRun) await unexportListed(listed, searchPath);
  if (!dryRun) removeFile(listed);
  session.removed.add(listed);
  session.report({ action: "remove", type: "file", name: exportsFile });
}
