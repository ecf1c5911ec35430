import { ipv4FromNumber, ipv4ToNumber } from "../../base/lib/ipv4.ts";
import { countedBmcAddress } from "../model/settings/bmc-address.ts";
import { mapAddresses, nextLinkAddress } from "../model/settings/link-addresses.ts";
import type { Settings } from "../model/settings/settings.ts";
import { countedAddress } from "../model/settings/words.ts";
import type { Report } from "./validate/report.ts";

/** Returns the values of the node at `index` of a range: each address with a `+` is counted up by that many places. */
export function withCountedAddresses<T extends { settings?: Settings }>(
  values: T,
  index: number,
  report: Report,
): T {
  if (values.settings === undefined) return values;
  const settings = mapAddresses(withCountedBmc(values.settings, index, report), (text, path) => {
    const first = countedAddress(text);
    const address = first === undefined ? text : nextLinkAddress(first, index);
    if (address === undefined)
      report(
        ["settings", ...path],
        `${text} reaches the end of its network before the last node of the range`,
      );
    return address ?? "none";
  });
  return settings === values.settings ? values : { ...values, settings };
}

function withCountedBmc(settings: Settings, index: number, report: Report): Settings {
  const counted = countedBmcAddress(settings.bmc?.address ?? "");
  if (counted === undefined) return settings;
  const { before, first, after } = counted;
  const number = ipv4ToNumber(first) + index;
  if (number >= 2 ** 32)
    report(
      ["settings", "bmc", "address"],
      `${first}+ runs out of addresses before the last node of the range`,
    );
  const address = `${before}${number < 2 ** 32 ? ipv4FromNumber(number) : first}${after}`;
  return { ...settings, bmc: { ...settings.bmc, address } };
}

/** Reports each address with a `+` in a group's settings. The members of a group have no order. */
export function rejectCountedAddresses(settings: Settings | undefined, report: Report): void {
  const bmc = settings?.bmc?.address ?? "";
  if (countedBmcAddress(bmc) !== undefined)
    report(
      ["settings", "bmc", "address"],
      `${bmc} cannot count up in a group; set it on a range of nodes, or derive it as in 10.16.1.{ip4}`,
    );
  mapAddresses(settings ?? {}, (text, path) => {
    if (countedAddress(text) !== undefined)
      report(
        ["settings", ...path],
        `${text} cannot count up in a group; derive it from each node's own address, as in 10.2.0.{ip4}/24`,
      );
    return text;
  });
}
