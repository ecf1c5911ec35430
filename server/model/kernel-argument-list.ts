import type { ListSyntax } from "../lib/yaml-by-schema.ts";

// The names are those of the kernel's admin-guide/kernel-parameters.txt and of dracut.cmdline(7).

/** Matches parameters whose value is a list that is separated by commas. */
const takesList =
  /^(?:console|earlycon|earlyprintk|kgdboc|netconsole|pci|(?:intel_|amd_)?iommu|isolcpus|nohz_full|rcu_nocbs|irqaffinity|mitigations|spectre_v2_user|l1tf|mds|tsx_async_abort|mmio_stale_data|retbleed|tsc|mce|efi|reboot|memmap|crashkernel|hugepages|swiotlb|video|fbcon|lsm|cgroup_(?:disable|enable|no_v1)|clearcpuid|nmi_watchdog|slub_debug|trace_event|nfsroot|root|rootflags|rootfstype|bond|bridge|team|[\w.-]*(?:blacklist|\.ids|\.force|\.quirks)|rd\.driver\.(?:pre|post))=/;

/** Matches well-known kernel arguments. After a comma, such a word starts a new argument instead of continuing the previous value. */
const standsAlone =
  /^(?:(?:quiet|splash|rhgb|ro|rw|debug|single|text|emergency|rescue|nomodeset|noapic|nolapic|nokaslr|nopti|noresume|nosplash|nosoftlockup|nowatchdog|threadirqs|irqpoll|ignore_loglevel|initcall_debug|rootwait)$|(?:console|selinux|enforcing|apparmor|audit|panic|loglevel|init|ip|root|biosdevname|consoleblank|mitigations|numa|idle|nohz|nohz_full|isolcpus|rcu_nocbs|pci|pcie_aspm|(?:intel_|amd_)?iommu|intel_pstate|crashkernel|(?:default_)?hugepagesz|(?:transparent_)?hugepages?|cgroup_\w+|swapaccount)=|[\w-]+\.[a-z_][\w.-]*=|(?:rd|systemd)\.)/;

/** Decides whether a comma is part of one kernel argument (`console=ttyS0,115200`) or separates two (`quiet,splash`). */
const comma: ListSyntax["comma"] = (item, next, usesSpaces) => {
  if (item.split('"').length % 2 === 0) return "joins";
  const [name, ...value] = item.split("=");
  if (value.length === 0 || next.startsWith(`${name}=`)) return "separates";
  // Here `ro` or `rw` is a mount option of the root file system, not the kernel argument of the same name.
  if (/^(?:nfsroot|rootflags|root=nfs)/.test(item) && /^r[ow]$/.test(next)) return "joins";
  if (standsAlone.test(next)) return "separates";
  if (!/^[a-z]/i.test(next) || value.length > 1) return "joins";
  if (next.includes("=")) {
    if (/^(?:nfsroot=|rootflags=|root=nfs|pci=|iommu=|video=|fbcon=|bond=)/.test(item)) return "joins";
    return usesSpaces ? "unclear" : "separates";
  }
  // Serial options such as `115200n8` start with a digit. `next` starts with a letter, so it must be a new argument.
  if (item.startsWith("console=tty")) return "separates";
  return takesList.test(item) || item.includes(",") || usesSpaces ? "joins" : "unclear";
};

/** How to split a list of kernel arguments. A single string is split at spaces, like a kernel command line. */
export const kernelArgumentSyntax: ListSyntax = {
  split: (text) => text.match(/(?:"[^"]*"|\S)+/g) ?? [],
  comma,
};
