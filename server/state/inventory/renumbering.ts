import type { UpdateNodesRequest } from "../model/change-requests.ts";
import { namesText } from "../model/names-text.ts";
import type { Hazard } from "../model/responses/changes.ts";
import { isFixedAddress, type LinkSection, linkSections } from "../model/settings/link-addresses.ts";
import type { LinkAddressing, Settings } from "../model/settings/settings.ts";
import { countedAddress } from "../model/settings/words.ts";
import type { NodeUpdate } from "./change.ts";
import { settingsEditor } from "./edit.ts";

/** Returns a hazard if an address with a `+` replaces addresses that nodes have. A node uses its former one until it reboots. */
export function renumberings(request: UpdateNodesRequest, updated: readonly NodeUpdate[]): Hazard[] {
  // Only the request has the `+`, so its settings are read on their own.
  const requested = settingsEditor(request, () => undefined)(undefined) ?? {};
  return linkSections.flatMap((section) =>
    Object.keys(requested[section] ?? {})
      .filter((name) =>
        addressesOf(requested, section, name).some((text) => countedAddress(text) !== undefined),
      )
      .flatMap((name) => linkHazards(section, name, updated)),
  );
}

function linkHazards(section: LinkSection, name: string, updated: readonly NodeUpdate[]): Hazard[] {
  const renumbered = updated.filter(({ before, after }) => {
    const gets = addressesOf(after.settings, section, name);
    return addressesOf(before.settings, section, name).some(
      (text) => isFixedAddress(text) && !gets.includes(text),
    );
  });
  if (renumbered.length === 0) return [];
  const names = namesText(renumbered.map(({ after }) => after.name));
  return [{ requires: "force", message: `the + would renumber ${name} of ${names}` }];
}

function addressesOf(settings: Settings | undefined, section: LinkSection, name: string): readonly string[] {
  const link: LinkAddressing | null | undefined = settings?.[section]?.[name];
  return link?.addresses ?? [];
}
