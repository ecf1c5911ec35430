import { realpathSync } from "node:fs";

/** Returns the mount points of the NFS entries in fstab(5) that should be in /proc/self/mounts and are not. */
export function missingMounts(fstab: string, mounts: string): readonly string[] {
  const wanted = entries(fstab).filter(
    ({ type, options }) => /^nfs4?$/.test(type) && !options.includes("noauto"),
  );
  return notMounted(
    wanted.map(({ target }) => target),
    mounts,
  );
}

/** Returns those of the mount points that are not in /proc/self/mounts. */
export function notMounted(targets: readonly string[], mounts: string): readonly string[] {
  const mounted = new Set(entries(mounts).map(({ target }) => target));
  return targets.filter((target) => !mounted.has(target) && !mounted.has(resolved(target)));
}

/** The kernel lists mount points without symbolic links. */
function resolved(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}

function entries(table: string): readonly { target: string; type: string; options: readonly string[] }[] {
  return table.split("\n").flatMap((line) => {
    const [source = "", target, type, options = ""] = line.trim().split(/\s+/);
    if (source.startsWith("#") || target === undefined || type === undefined) return [];
    return [{ target: octalUnescaped(target).replace(/(.)\/+$/, "$1"), type, options: options.split(",") }];
  });
}

/** Decodes the escapes of fstab(5) and the kernel's mount tables, such as `\040` for a space. */
export function octalUnescaped(text: string): string {
  return text.replaceAll(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}
