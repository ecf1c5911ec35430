import type { EffectiveSettings } from "../../../../state/model/settings/settings.ts";
import { parsePartitionName } from "../../../../state/model/settings/words.ts";
import type { Templates } from "../../../../base/template/engine.ts";
import { ifupdownHotplugFile } from "./ifupdown.ts";
import { networkdFiles } from "./networkd.ts";
import { networkManagerFiles } from "./networkmanager.ts";
import { addressingOf } from "./resolve.ts";
import type { Link, PlacedFile, ResolvedNetwork } from "./resolved.ts";

/**
 * Renders a node's IP over InfiniBand interfaces. They never carry the root file system, so the files go straight to the
 * running system and need no support in the initrd.
 */
export function infinibandFiles(templates: Templates, settings: EffectiveSettings): PlacedFile[] {
  const interfaces = Object.entries(settings.infiniband ?? {});
  if (interfaces.length === 0) return [];
  const links = interfaces.map(([name, link]): Link => ({
    name,
    kind: "ipoib",
    mode: link.mode ?? "datagram",
    partition: parsePartitionName(name) ?? null,
    partitions: interfaces.flatMap(([other]) => (parsePartitionName(other)?.parent === name ? [other] : [])),
    master: null,
    vlans: [],
    ...addressingOf(link),
  }));
  // udev sets the mode of a port: systemd 257 ignores the section [IPoIB] in a .network file.
  const ports = interfaces
    .filter(([name]) => parsePartitionName(name) === undefined)
    .map(([name, { pci = null, port = 1, mode }]) => ({
      name,
      pci,
      index: port - 1,
      connected: mode === "connected",
    }));
  const rules = {
    ports: ports.filter(({ name, pci }) => pci !== null || isKernelName(name)),
    connected: ports.filter(({ connected }) => connected),
  };
  return [
    file("/etc/modules-load.d/provision-infiniband.conf", "ib_ipoib\n"),
    file("/etc/udev/rules.d/81-provision-infiniband.rules", templates.render("infiniband.rules", rules)),
    ...rendererFiles(templates, { renderer: settings.network?.renderer ?? "networkd", links }),
  ];
}

function rendererFiles(templates: Templates, network: ResolvedNetwork): PlacedFile[] {
  switch (network.renderer) {
    case "networkd": {
      return networkdFiles(templates, network).map(({ name, text }) =>
        file(`/etc/systemd/network/${name}`, text),
      );
    }
    case "ifupdown": {
      return [
        file("/etc/network/interfaces.d/provision-infiniband", ifupdownHotplugFile(templates, network)),
      ];
    }
    case "networkmanager": {
      return networkManagerFiles(templates, network).map(({ name, text }) =>
        file(`/etc/NetworkManager/system-connections/${name}`, text, 0o600),
      );
    }
  }
}

function isKernelName(name: string): boolean {
  return /^ib\d+$/.test(name);
}

function file(path: string, text: string, mode = 0o644): PlacedFile {
  return { place: "root", path, mode, text };
}
