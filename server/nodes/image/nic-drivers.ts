// Decides whether another kernel has a driver for a NIC that works now. Only a certain loss counts, because it stops reboots.
import { LRUCache } from "lru-cache";
import type { NicReport } from "../../../common/contract.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { isNicDriver } from "./adapt/tree-check.ts";
import { Tree } from "./foreign-tree.ts";
import { moduleName, modulesOf, presentModules } from "./initrd/kernel.ts";
import { readModuleAliases, readModuleIndex } from "./initrd/module-index.ts";
import { matchesAny } from "./initrd/select-modules.ts";

type Version = Pick<ImageVersion, "root" | "kernelVersion" | "builtAtMs">;

/** `builtIn` is undefined if the tree does not list its kernel's built-in drivers. `modules` is the directory of the others. */
type KernelDrivers = { present: Set<string>; builtIn: string[] | undefined; tree: Tree; modules: string };

/** A version never changes, and each check of the nodes' next boots compares the same few. */
export class NicDrivers {
  readonly #kernels = new LRUCache<string, KernelDrivers>({ max: 64 });
  readonly #verdicts = new LRUCache<string, boolean>({ max: 1024 });

  /** Returns the names of the drivers that only `running` has. It returns none if the drivers of `next` are unknown. */
  lost(running: Version, next: Version): Set<string> {
    const after = this.#kernelOf(next);
    if (after.builtIn === undefined) return new Set();
    return this.#kernelOf(running).present.difference(after.present);
  }

  /** Returns true if no driver of `next` can replace the NIC's, which must be a lost one. `devices` are the aliases that its node has reported. */
  lacksSubstitute(running: Version, next: Version, nic: NicReport, devices: readonly string[]): boolean {
    const key = JSON.stringify([keyOf(running), keyOf(next), nic.driver, pciAliases(nic), devices]);
    const verdict =
      this.#verdicts.get(key) ?? lacksSubstitute(this.#kernelOf(running), this.#kernelOf(next), nic, devices);
    this.#verdicts.set(key, verdict);
    return verdict;
  }

  #kernelOf(version: Version): KernelDrivers {
    const kernel = this.#kernels.get(keyOf(version)) ?? readKernel(version);
    this.#kernels.set(keyOf(version), kernel);
    return kernel;
  }
}

function keyOf({ root, builtAtMs }: Version): string {
  return `${root} ${builtAtMs}`;
}

function readKernel({ root, kernelVersion }: Version): KernelDrivers {
  const tree = new Tree(root);
  const modules = modulesOf(tree, kernelVersion);
  const builtIn = tree.read(`${modules}/modules.builtin`)?.toString().split("\n");
  // An image with another's initrd can omit modules that the initrd has. Its index still names them.
  const indexed = new Set(readModuleIndex(tree, { modules }).keys());
  return { present: presentModules(tree, { modules }).union(indexed), builtIn, tree, modules };
}

function lacksSubstitute(
  before: KernelDrivers,
  after: KernelDrivers,
  nic: NicReport,
  devices: readonly string[],
): boolean {
  // A built-in driver need not list its devices, so one that the running kernel does not have could serve any NIC.
  if (after.builtIn?.some((file) => isNicDriver(file) && !before.present.has(moduleName(file)))) return false;
  const [known, offered] = [readModuleAliases(before.tree, before), readModuleAliases(after.tree, after)];
  const served = devices.filter((device) => matchesAny(known.get(moduleName(nic.driver)) ?? [], [device]));
  const aliases = served.length > 0 ? served : pciAliases(nic);
  const isSubstitute = ([name, patterns]: [string, string[]]): boolean =>
    after.present.has(name) && matchesAny(patterns, aliases);
  return aliases.length > 0 && ![...known, ...offered].some(isSubstitute);
}

/** Returns the alias of an Ethernet controller with the NIC's IDs, as scripts/mod/file2alias.c of Linux spells it. */
function pciAliases({ pciId, pciSubsystemId = "0000:0000" }: NicReport): string[] {
  if (pciId === undefined) return [];
  const [vendor, device, subvendor, subdevice] = `${pciId}:${pciSubsystemId}`
    .split(":")
    .map((id) => id.toUpperCase().padStart(8, "0"));
  return [`pci:v${vendor}d${device}sv${subvendor}sd${subdevice}bc02sc00i00`];
}
