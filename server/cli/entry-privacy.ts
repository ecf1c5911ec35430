import { statSync } from "node:fs";
import { join } from "node:path";
import { mayHoldCredential, secretKindOf } from "../state/model/settings/secret-kinds.ts";
import { bytesOf, keepsMode, kindOf, type SentEntry, type SiteEntry } from "../state/model/site-files.ts";
import type { CheckoutAccess, LocalFile } from "../state/site-files/checkout-access.ts";

/** `peers` has the files to compare with, if those are not all files of the site. */
type Checkout = {
  directory: string;
  access: CheckoutAccess;
  peers?: CheckoutAccess | undefined;
  warnings: string[];
};

/** Adds to a template, one of Slurm's files or a part of an image definition what the permissions of its local file show. */
export function withPrivacy(entry: SiteEntry, file: LocalFile | undefined, checkout: Checkout): SentEntry {
  if (file === undefined) return entry;
  const isOwnerOnly = checkout.access.isOwnerOnly(file);
  const judged = (checkout.peers ?? checkout.access).isStricter(file)
    ? { ...entry, private: true, ...(mayStayPublic(entry, isOwnerOnly) && { unlessPublic: true }) }
    : withSlurmPrivacy(entry, checkout);
  return { ...judged, ...(isOwnerOnly && { ownerOnly: true }) };
}

/**
 * Only a template's files have the field `secret`. The other entries need a way to become private, and that is the mode 0600.
 * Users' commands read Slurm's standard files, so one of those needs a password too.
 */
function mayStayPublic(entry: SiteEntry, isOwnerOnly: boolean): boolean {
  if (holdsSecret(entry)) return false;
  if (kindOf(entry.path) === "template") return true;
  if (!isOwnerOnly) return !isForController(entry);
  const isStandard = kindOf(entry.path) === "slurm" && !entry.path.includes("/");
  return isStandard && !mayHoldCredential(bytesOf(entry).toString());
}

/**
 * Decides whether only root on a node may read one of Slurm's files that is as readable as the rest of the site.
 * Users' commands and jobs need the configuration and the scripts, so the umask of the checkout must not hide them.
 */
function withSlurmPrivacy(entry: SiteEntry, { directory, warnings }: Checkout): SiteEntry {
  const { private: isUnreadable = false, ...readable } = entry;
  const { path, executable = false } = entry;
  const hidden = { ...entry, private: true };
  if (!keepsMode(path) || isForController(entry)) return entry;
  if (holdsSecret(entry)) return hidden;
  if (!isUnreadable) return entry;
  const hasCredential = mayHoldCredential(bytesOf(entry).toString());
  if (!path.startsWith("slurm.d/")) return hasCredential ? hidden : readable;
  const hasStrictUmask = (statSync(join(directory, "slurm.d")).mode & 0o004) === 0;
  if (!hasStrictUmask) return hidden;
  const isNeeded = !hasCredential && (executable || /\.(?:conf|lua|sh|py)$/.test(path));
  warnings.push(
    `the checkout's umask hides whether ${path} is private; it counts as ${isNeeded ? "public" : "private"}`,
  );
  return isNeeded ? readable : hidden;
}

function isForController({ path }: SiteEntry): boolean {
  return path.startsWith("slurmctld.d/");
}

function holdsSecret(entry: SiteEntry): boolean {
  const { path, base64 = "" } = entry;
  return [bytesOf(entry).toString(), { base64 }].some((content) => secretKindOf(path, content) !== undefined);
}
