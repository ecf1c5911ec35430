import { parsePartitionName } from "../../model/settings/words.ts";
import { linkSections } from "../../model/settings/link-addresses.ts";
import type { EffectiveSettings } from "../../model/settings/settings.ts";
import { below, entriesOf, entryOf, type Report } from "./report.ts";

/** The largest InfiniBand packet has 4,096 bytes, of which IPoIB needs 4. Connected mode is not bound to packets. */
const maxMtu = { datagram: 4092, connected: 65_520 };

/** Validates a node's IP over InfiniBand interfaces. */
export function checkInfiniband(settings: EffectiveSettings, report: Report): void {
  const selected = new Map<string, string>();
  for (const [name, { pci, port, mode = "datagram", mtu = 0 }] of entriesOf(settings.infiniband)) {
    const own = below(report, ["infiniband", name]);
    const other = linkSections.find(
      (each) => each !== "infiniband" && Object.hasOwn(settings[each] ?? {}, name),
    );
    if (other !== undefined) own([], `this name is already used under ${other}`);
    if (mtu > maxMtu[mode]) own(["mtu"], `${mtu} exceeds the largest MTU in ${mode} mode (${maxMtu[mode]})`);
    if (port !== undefined && pci === undefined) own(["port"], "requires pci to be set as well");
    if (name.includes(".")) {
      const parent = parsePartitionName(name)?.parent;
      if (parent === undefined)
        own(
          [],
          "a name with a dot is a partition: INTERFACE.KEY, with a key from 8001 to ffff in lower case",
        );
      else if (entryOf(settings.infiniband, parent) === undefined)
        own([], `there is no InfiniBand interface ${parent}`);
      if (pci !== undefined) own(["pci"], "cannot be set for a partition");
    } else if (pci === undefined) {
      if (!name.startsWith("ib"))
        own([], "does not identify a port; use the system's name, such as ib0, or set pci");
    } else {
      const selector = `port ${port ?? 1} of ${pci}`;
      if (selected.has(selector))
        own([], `refers to the same port as ${selected.get(selector)}: ${selector}`);
      selected.set(selector, name);
    }
  }
}
