import { innermost, parseMountinfo } from "../../../common/mounts.ts";
import { readOrEmpty } from "./files.ts";

/** The types of file system that two machines can mount at once. */
const sharedTypes =
  /^(?:nfs4?|ceph|lustre|gpfs|beegfs|cifs|smb3|gfs2|ocfs2|virtiofs|9p|wekafs|panfs|pvfs2|fuse\.(?:glusterfs|ceph-fuse|mfs|juicefs))$/;

/** Returns true if a directory is on a file server or a cluster file system. */
export function isOnSharedStorage(
  directory: string,
  mountinfo = readOrEmpty("/proc/self/mountinfo"),
): boolean {
  return sharedTypes.test(innermost(parseMountinfo(mountinfo), directory)?.type ?? "");
}
