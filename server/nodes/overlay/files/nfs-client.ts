import { isNfsType, parseNfsSource } from "../../../state/model/mounts.ts";
import type { Templates } from "../../../base/template/engine.ts";
import { enablingLink, type OverlayFile, symbolicLink, textFile } from "./overlay-file.ts";
import type { NodeView } from "./view.ts";

const notifyScript = "/usr/lib/provision/notify-nfs-servers";

/** Returns the files that a node needs for NFSv3 and Kerberos, which only other servers than the head can offer. */
export function nfsClientFiles(templates: Templates, { shared, mounts, head }: NodeView): OverlayFile[] {
  const foreign = [shared ?? [], mounts].flat().flatMap(({ type, source, options }) => {
    const host = isNfsType(type) ? parseNfsSource(source)?.host : undefined;
    return host === undefined || host === head.address ? [] : [{ host, type, options: options.split(",") }];
  });
  const mayUseVersion3 = foreign.filter(
    ({ type, options }) => type === "nfs" && !options.some((each) => /^(?:nfs)?vers=4|^nolock$/.test(each)),
  );
  const servers = [...new Set(mayUseVersion3.map(({ host }) => host.replaceAll(/[[\]]/g, "")))];
  const usesKerberos = foreign.some(({ options }) => options.some((each) => /^sec=.*krb5/.test(each)));
  return [
    ...(servers.length === 0 ? [] : lockingFiles(templates, servers)),
    // This target starts rpc.gssd before the mounts. A running rpc.gssd makes every NFSv4 mount try Kerberos, so other nodes do not get it.
    ...(usesKerberos ? [unmaskingLink("auth-rpcgss-module.service"), enablingLink("nfs-client.target")] : []),
  ];
}

/** mount.nfs starts rpcbind and rpc.statd only when it uses version 3, so a node whose servers have version 4 opens no more ports. */
function lockingFiles(templates: Templates, servers: readonly string[]): OverlayFile[] {
  return [
    unmaskingLink("rpcbind.service"),
    unmaskingLink("rpcbind.socket"),
    textFile(notifyScript, templates.render("notify-nfs-servers", { servers: servers.join(" ") })),
    textFile(
      "/usr/lib/systemd/system/rpc-statd.service.d/provision.conf",
      `[Service]\nExecStartPre=-/bin/sh ${notifyScript}\n`,
    ),
  ];
}

/** Images of earlier releases have these units masked. This link replaces the mask. */
function unmaskingLink(unit: string): OverlayFile {
  return symbolicLink(`/etc/systemd/system/${unit}`, `/usr/lib/systemd/system/${unit}`);
}
