import { orUndefined } from "../../base/lib/errors.ts";
import { bootUrls } from "../../netboot/boot/boot-urls.ts";
import { commandLineMeter } from "../../netboot/boot/command-line-meter.ts";
import { generateSshHostKey } from "../../nodes/overlay/files/ssh-host-key.ts";
import { NodeFiles } from "../../nodes/overlay/node-files.ts";
import type { Config } from "../../state/config/config.ts";
import { parseConfig } from "../../state/config/load.ts";
import type { InventoryView } from "../../state/inventory/change.ts";
import { LiveDirectory } from "../../state/inventory/live-directory.ts";
import type { Description } from "../../state/model/description.ts";
import { parseReference } from "../../state/model/image-reference.ts";

const nowhere = "/nonexistent";

/** RFC 2544 reserves this network for tests, so it is unlikely to overlap one of the site's. Without an NFS server, any export may exist. */
const assumedKeys = {
  interface: "eth0",
  address: "198.19.255.254",
  subnet: "198.18.0.0/15",
  pool: "198.19.255.252-198.19.255.253",
  dns: ["198.19.255.254"],
  nfs: { backend: "none" },
};

/** Returns a configuration for a head that is unknown. A mount without a source is taken to adjust one of its exports. */
export function assumedConfig({ groups, nodes }: Description): Config {
  const mounts = [...groups, ...nodes].flatMap(({ settings }) => Object.entries(settings?.mounts ?? {}));
  const configWith = (keys: object): Config =>
    parseConfig(JSON.stringify({ ...assumedKeys, ...keys }), nowhere);
  const exports = [
    ...new Set(mounts.flatMap(([target, mount]) => (mount && !mount.source && !mount.type ? target : []))),
  ].flatMap((target) => orUndefined(() => configWith({ exports: { [target]: {} }, nfs: {} }).exports) ?? []);
  return { ...configWith({}), exports };
}

/** Returns the parts of a new head that plan a change. They use none of the directories that the configuration names. */
export function emptyHead({ templates: _templates, ...given }: Config): {
  view: InventoryView;
  nodeFiles: NodeFiles;
} {
  const config = { ...given, stateDirectory: nowhere };
  const urls = bootUrls(config.address, config.ports.http);
  const hostKey = generateSshHostKey("provision");
  return {
    nodeFiles: new NodeFiles(config, urls.base, () => ""),
    view: {
      directory: new LiveDirectory(),
      site: config,
      hasImage: (reference) => parseReference(reference) !== undefined,
      dnsRecords: config.networkServices.dnsRecords,
      commandLineLength: commandLineMeter({
        site: config,
        urls,
        catalog: { find: () => undefined },
        rootArgument: () => "",
      }),
      isUp: () => false,
      discovered: [],
      nowMs: 0,
      makeMachineId: () => crypto.randomUUID().replaceAll("-", ""),
      makeSshHostKey: () => hostKey,
    },
  };
}
