import { clipped } from "../../../base/lib/limits.ts";
import type { BmcComponent } from "../../../state/model/responses/bmc.ts";
import { refused } from "../failures.ts";
import { textAt, valueAt } from "./replies.ts";
import { oemValue, pathOf, type Resources } from "./resources.ts";

const maxText = 200;

/** Returns the firmware version of each component that the BMC lists. */
export async function readFirmware(resources: Resources): Promise<BmcComponent[]> {
  const service = await resources.follow(valueAt(await resources.root(), "UpdateService"), "UpdateService");
  // Older firmware has the link in the vendor's section.
  const FirmwareInventory = valueAt(service, "FirmwareInventory") ?? oemValue(service, "FirmwareInventory");
  // Some BMCs ask every component for its version before they respond, which takes minutes.
  const links = await resources.members({ FirmwareInventory }, "FirmwareInventory", { isSlow: true });
  // Dell also lists the versions that are kept for a rollback, and those that wait to be installed.
  const installed = links.filter((link) => !/\/(?:Previous|Available|Current)-[^/]*$/.test(pathOf(link)));
  const items = await resources.resolve(installed, "Version");
  const byName = Map.groupBy(items, nameOf);
  const components = items.flatMap((item) => componentOf(item, byName.get(nameOf(item))?.length !== 1) ?? []);
  if (components.length === 0) throw refused("the BMC lists no firmware versions");
  return components;
}

/** A BMC may append the MAC address to the name of a NIC. */
function nameOf(item: unknown): string {
  const name = textAt(item, "Name") ?? textAt(item, "Id") ?? "";
  return name.replace(/ - (?:[\da-f]{2}:){5,7}[\da-f]{2}$/i, "").trim();
}

function componentOf(item: unknown, sharesName: boolean): BmcComponent | undefined {
  const [name, id = "", version] = [nameOf(item), textAt(item, "Id"), textAt(item, "Version")?.trim()];
  if (name === "" || !version) return undefined;
  const usesId = sharesName && isDescriptive(id, version);
  const model = [
    usesId ? name : undefined,
    ...["Manufacturer", "SoftwareId", "Description"].map((key) => textAt(item, key)),
  ]
    .filter((text) => text !== undefined && !namesVersion(text, version))
    .join(", ");
  return {
    name: clipped(usesId ? id : name, maxText),
    value: clipped(version, maxText),
    ...(model !== "" && { model: clipped(model, maxText) }),
    ...(textAt(item, "Status", "State") === "StandbySpare" && { standby: true }),
  };
}

/** A number or a hash depends on the order of discovery or on the image, so another machine may have a different one. */
function isDescriptive(id: string, version: string): boolean {
  return /[a-z]/i.test(id) && !/^[\da-f-]{8,}$/i.test(id) && !namesVersion(id, version);
}

/** A shorter version also occurs in other texts by chance. */
function namesVersion(text: string, version: string): boolean {
  return version.length > 2 && text.includes(version);
}
