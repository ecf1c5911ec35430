import type { Directory } from "../directory.ts";
import type { ClusterNode } from "../node.ts";
import { effectiveSettings } from "./effective.ts";

/** Returns whether a node is set to start from its own disk. */
export function bootsLocally(node: ClusterNode, directory: Directory): boolean {
  return effectiveSettings(node, directory).boot === "local";
}
