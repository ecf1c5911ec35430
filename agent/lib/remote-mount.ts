import { readFileSync } from "node:fs";
import { type KernelMount, mayBeRemote, parseMountinfo } from "../../common/mounts.ts";

/** Returns the mount of an open file if it may be another machine's file system. The root file system is always the node's own. */
export function remoteMountOf(descriptor: number): KernelMount | undefined {
  const id = /^mnt_id:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, "latin1"))?.[1];
  const mount = parseMountinfo(readFileSync("/proc/self/mountinfo", "utf8")).find((each) => each.id === id);
  return mount !== undefined && mount.path !== "/" && mayBeRemote(mount) ? mount : undefined;
}
