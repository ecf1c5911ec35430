import { fragmentsOf } from "./redactor.ts";

/** The values of these parameters cannot hold a secret. Any other may, such as an iSCSI root or a parameter of the site's own script. */
const publicParameters = new Set(
  `console earlycon earlyprintk video loglevel init ip bond vlan ifname nameserver rootfstype crashkernel mem memmap maxcpus mitigations
  iommu intel_iommu amd_iommu pci pcie_aspm acpi numa numa_balancing clocksource tsc idle intel_pstate amd_pstate isolcpus nohz_full
  rcu_nocbs irqaffinity hugepages hugepagesz default_hugepagesz transparent_hugepage selinux enforcing apparmor lsm lockdown
  modprobe.blacklist module_blacklist rd.driver.blacklist rd.driver.pre rd.break systemd.unit systemd.mask systemd.log_level`.split(
    /\s+/,
  ),
);

const plainValue = /^(?:\d{0,3}[KMG]?|on|off|yes|no|y|n|true|false|auto|none|force)$/i;

/** Returns the texts in kernel arguments that may be secret. */
export function secretsInArguments(text: string): string[] {
  return [...text.matchAll(/([^\s="]+)=("[^"]*"|\S*)/g)].flatMap(([argument, name = "", quoted = ""]) => {
    const value = quoted.replaceAll('"', "");
    if (publicParameters.has(name) || plainValue.test(value)) return [];
    // A short value by itself would also match the numbers and words of every log.
    return /^(?:\d{1,5}|.{1,3})$/.test(value) ? [argument] : fragmentsOf(value);
  });
}
