import type { Hardware } from "../../../common/contract.ts";
import type { BootHardware, InitrdRecord } from "../../state/model/small-initrd.ts";

/**
 * The head stops trying after this many failed small initrds in a row. One failure with unchanged hardware may have been a power cut. The
 * limit also applies to changed hardware, in case a node's reports differ at every boot.
 */
const failureLimits = { unchanged: 2, changed: 3 };

/** Returns a node's record after it has reported its hardware. `image` is the version that it has booted, if that is known. */
export function afterReport(
  before: InitrdRecord | undefined,
  { identifiers, nics }: Pick<Hardware, "identifiers" | "nics">,
  image: string | undefined,
): InitrdRecord | undefined {
  // A machine that exceeds the limits reports no identifiers.
  if (identifiers === undefined) return undefined;
  const hardware = {
    cpus: sorted(identifiers.cpus),
    devices: sorted(identifiers.devices),
    drivers: sorted(nics.map(({ driver }) => driver)),
  };
  const record = { ...before, hardware, macs: sorted(nics.map(({ mac }) => mac)), attempt: undefined };
  if (before?.attempt === undefined) return record;
  if (before.attempt === "small") return { ...record, failures: undefined };
  const change = changeOf(before.hardware, hardware);
  const failures = (before.failures ?? 0) + 1;
  const note =
    change &&
    `its hardware has changed (${change}), so it booted a second time, with the whole initrd instead of a small one`;
  return failures < failureLimits[change === undefined ? "unchanged" : "changed"] || image === undefined
    ? { ...record, note, failures }
    : { ...record, note, failures: undefined, wholeFor: image };
}

/** Describes what is new. A removed device needs no driver, so it is no change. */
function changeOf(before: BootHardware, now: BootHardware): string | undefined {
  const added = (key: keyof BootHardware): string[] => now[key].filter((each) => !before[key].includes(each));
  const nics = added("drivers").map((driver) => `new NIC with the driver ${driver}`);
  const devices = added("devices").map((alias) => `new device ${deviceName(alias)}`);
  const changes = [...added("cpus").map((cpu) => `new CPU ${cpu}`), ...(nics.length > 0 ? nics : devices)];
  return changes.length === 0 ? undefined : changes.slice(0, 4).join(", ");
}

/** Returns the bus and the IDs as lspci and lsusb print them, or else the whole alias. */
function deviceName(alias: string): string {
  const [, bus, vendor, device] =
    /^(pci|usb):v(?:0000)?(\w{4})[dp](?:0000(?=\w{4}sv))?(\w{4})/.exec(alias) ?? [];
  return bus === undefined ? alias : `${bus.toUpperCase()} ${`${vendor}:${device}`.toLowerCase()}`;
}

function sorted(list: readonly string[]): string[] {
  return [...new Set(list)].sort();
}
