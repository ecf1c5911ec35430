import { reportedBuses } from "../../../../common/hardware-identifiers.ts";
import type { BootHardware } from "../../../state/model/small-initrd.ts";
import { supportModules } from "./initrd-modules.ts";
import { moduleName } from "./kernel.ts";
import { type Module, withDependencies } from "./module-index.ts";

/** The modules of a whole initrd, and the patterns in its modules.alias by module name. */
export type ModuleSet = {
  index: ReadonlyMap<string, Module>;
  aliases: ReadonlyMap<string, readonly string[]>;
};

/** `missingDrivers` are the omitted modules whose request by the kernel or udev shows that the hardware has changed. */
export type Selection = { kept: ReadonlySet<string>; missingDrivers: ReadonlySet<string> };

/**
 * Another driver creates the devices on these buses, possibly only when a link comes up, so a report cannot list them reliably. All drivers
 * of such a bus are kept unless the module that provides it is left out.
 */
const busProviders = new Map([
  ["mdio", "libphy"],
  ["scsi", "scsi_mod"],
  ["ssb", "ssb"],
  ["auxiliary", "auxiliary"],
]);
const childBuses = [...busProviders.keys()];

/** A BMC connects its keyboard and its USB NIC at any time, so a report may lack them. */
const hotplugDrivers = ["usbhid", "cdc_ether", "cdc_ncm", "cdc_eem", "rndis_host"];

/** The root is never mounted over RDMA, and this module needs half a megabyte of others. */
const unusedModules = new Set(["rpcrdma"]);

/**
 * Selects what a whole initrd could load on this hardware. It leaves out the drivers of absent devices, and the modules below `drivers/`
 * that only those need or extend. File systems, bonds, VLANs and TPMs always stay, so the result does not depend on a node's settings.
 */
export function selectModules({ index, aliases }: ModuleSet, hardware: BootHardware): Selection {
  const busesOf = (name: string): string[] =>
    (aliases.get(name) ?? []).flatMap((alias) => /^([^:*]+)\*?:/.exec(alias)?.[1] ?? []);
  const all = [...index.keys()];
  const namesOn = (buses: readonly string[]): Set<string> =>
    new Set(all.filter((name) => busesOf(name).some((bus) => buses.includes(bus))));
  // An x86 machine has no device tree, so its report is complete for that bus too.
  const deviceBuses = [...reportedBuses(hardware.cpus), ...(hardware.cpus.length > 0 ? ["of"] : [])];
  const known = new Set([...deviceBuses, ...childBuses]);
  const isTpm = (name: string): boolean => index.get(name)?.file.includes("/tpm/") === true;
  const always = new Set(all.filter((name) => isTpm(name) || busesOf(name).some((bus) => !known.has(bus))));
  // Some NIC drivers also serve a child bus, and some PHY drivers also have an alias for the device tree.
  const children = namesOn(childBuses)
    .difference(namesOn(["pci", "usb"]))
    .difference(always);
  const drivers = namesOn(deviceBuses).difference(children).difference(always);
  const closure = (names: Iterable<string>): Set<string> =>
    new Set(withDependencies(index, names).map(({ name }) => name));
  const isBelowDrivers = (name: string): boolean =>
    !/^kernel\/(?!drivers\/)/.test(index.get(name)?.file ?? "");

  const present = closure([
    ...drivers.values().filter((name) => matchesAny(aliases.get(name) ?? [], hardware.devices)),
    ...hardware.drivers.map(moduleName),
    ...hotplugDrivers,
    ...always,
  ]);
  const libraries = closure([...drivers, ...children, ...unusedModules]);
  const isWanted = (name: string): boolean => {
    if (drivers.has(name) || unusedModules.has(name)) return false;
    if (supportModules.includes(name)) return true;
    // A module may extend several drivers, as irdma does, and each of them requests it.
    const extended = closure([name]).intersection(drivers);
    if (extended.size > 0 && extended.isDisjointFrom(present)) return false;
    if (!children.has(name)) return !libraries.has(name) || !isBelowDrivers(name);
    // A provider that is not in the index is built into the kernel.
    const providers = busesOf(name).flatMap((bus) => busProviders.get(bus) ?? []);
    return providers.some((provider) => !index.has(provider) || present.has(provider));
  };
  const kept = closure([...present, ...all.filter(isWanted)]);
  // A report is never complete for USB: devices come and go, and some have other aliases until their driver has configured them.
  const missingDrivers = drivers
    .union(children)
    .difference(kept)
    .difference(namesOn(["usb"]));
  return { kept, missingDrivers };
}

/** Compares devices with the patterns of modules.alias, which have the wildcards of fnmatch(3). */
export function matchesAny(patterns: readonly string[], aliases: readonly string[]): boolean {
  const devices = aliases.map(normalized);
  return patterns.map(normalized).some((pattern) => {
    // Comparing the fixed start first avoids compiling thousands of expressions.
    const [start = ""] = pattern.split(/[*?[]/, 1);
    const candidates = devices.filter((device) => device.startsWith(start));
    if (candidates.length === 0) return false;
    const source = pattern.replaceAll(/\[[\dA-F-]+\]|\W/g, (part) =>
      part === "*" ? ".*" : part === "?" ? "." : part.length > 1 ? part : RegExp.escape(part),
    );
    const expression = new RegExp(`^${source}$`);
    return candidates.some((device) => expression.test(device));
  });
}

/** kmod treats a hyphen as an underscore, except in a range of characters. */
function normalized(alias: string): string {
  return alias.replaceAll(/\[.*?\]|-/g, (part) => (part === "-" ? "_" : part));
}
