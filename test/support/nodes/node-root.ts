import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { readArchive } from "../../unit/nodes/overlay/files/read-archive.ts";

/** The files of a small image. */
export const imageFiles = {
  "/etc/passwd": "root:x:0:0:root:/root:/bin/bash\nvendor:x:1500:1500::/opt/vendor:/bin/sh\n",
  "/etc/group": "root:x:0:\nrender:x:991:vendor\nvendor:x:1500:\n",
  "/etc/shells": "/bin/sh\n/bin/bash\n",
  "/etc/motd": "from the image\n",
};

export function writeTree(root: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

/** Builds a node's root in a directory as the initrd does: the image, the overlay archive on top, and the image again where dracut mounts it. */
export function layRoot(root: string, image: string, overlay: Uint8Array, wanted = /^/): void {
  cpSync(image, root, { recursive: true });
  cpSync(image, join(root, "run/rootfsbase"), { recursive: true });
  for (const entry of readArchive(overlay)) {
    const path = /^\/provision\/root(\/.*)/.exec(entry.path)?.[1];
    if (path === undefined || !wanted.test(path)) continue;
    if (entry.kind === "directory") mkdirSync(join(root, path), { recursive: true });
    else if (entry.kind === "symlink") symlinkSync(entry.target, join(root, path));
    else writeFileSync(join(root, path), entry.content, { mode: entry.mode });
  }
}
