import { statSync } from "node:fs";
import { join } from "node:path";
import { secretKindOf } from "../state/model/settings/secret-kinds.ts";
import { bytesOf, keepsMode, type SiteEntry } from "../state/model/site-files.ts";

const credential = /(?:pass(?:word|wd)?|secret|token|key)["']?[ \t]*[=:]|\bBearer |:\/\/[^\s/]*@/i;

/**
 * Decides whether only root on a node may read one of Slurm's files. Users' commands and jobs need the configuration and the scripts,
 * so the umask of the checkout in `directory` must not hide them. `standsOut` is true if the file has stricter permissions than the cluster file.
 */
export function withSlurmPrivacy(
  entry: SiteEntry,
  directory: string,
  standsOut: boolean,
  warnings: string[],
): SiteEntry {
  const { private: isUnreadable = false, ...readable } = entry;
  const { path, base64 = "", executable = false } = entry;
  const hidden = { ...entry, private: true };
  if (standsOut) return hidden;
  if (!keepsMode(path) || path.startsWith("slurmctld.d/")) return entry;
  const text = bytesOf(entry).toString();
  if ([text, { base64 }].some((content) => secretKindOf(path, content) !== undefined)) return hidden;
  if (!isUnreadable) return entry;
  const hasCredential = credential.test(text);
  if (!path.startsWith("slurm.d/")) return hasCredential ? hidden : readable;
  const hasStrictUmask = ["cluster.yaml", "slurm.d"].every(
    (name) => ((statSync(join(directory, name), { throwIfNoEntry: false })?.mode ?? 0) & 0o004) === 0,
  );
  if (!hasStrictUmask) return hidden;
  const isNeeded = !hasCredential && (executable || /\.(?:conf|lua|sh|py)$/.test(path));
  warnings.push(
    `the checkout's umask hides whether ${path} is private; it counts as ${isNeeded ? "public" : "private"}`,
  );
  return isNeeded ? readable : hidden;
}
