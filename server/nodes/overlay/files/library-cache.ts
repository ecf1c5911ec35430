import { isLibraryPathFile, ldconfigCommand } from "../../../../common/library-cache.ts";
import { isWithin } from "../../../../common/paths.ts";
import { type OverlayFile, symbolicLink, textFile } from "./overlay-file.ts";
import type { NodeView } from "./view.ts";

const units = "/usr/lib/systemd/system";

function unitText(order: string): string {
  return `[Unit]
Description=Provision: update the cache of the dynamic linker
DefaultDependencies=no
${order}

[Service]
Type=oneshot
ExecStart=${ldconfigCommand.join(" ")}
`;
}

/**
 * Returns the units that run ldconfig at boot, and again after each mount that contains one of the site's library directories. Other
 * nodes do not get them, because ldconfig reads every library of the image over the network.
 */
export function libraryCacheFiles(
  siteFiles: readonly OverlayFile[],
  { mounts, shared }: Pick<NodeView, "mounts" | "shared">,
): OverlayFile[] {
  const lists = siteFiles.filter(({ path }) => isLibraryPathFile(path));
  if (lists.length === 0) return [];
  const directories = lists.flatMap(
    ({ content }) => new TextDecoder().decode(content).match(/(?<=^\s*)\/[^\s#]*/gm) ?? [],
  );
  const mountNames = [shared ?? [], mounts]
    .flat()
    .filter(({ target }) => directories.some((directory) => isWithin(target, directory)))
    .map(({ target }) => unitNameOf(target));
  const early = "provision-ldconfig.service";
  const template = "provision-ldconfig@.service";
  const files = [
    textFile(
      `${units}/${early}`,
      unitText(
        "After=local-fs.target provision-storage.service\nBefore=ssh.service sshd.service provision-agent.service",
      ),
    ),
    symbolicLink(`${units}/multi-user.target.wants/${early}`, `../${early}`),
    textFile(`${units}/${template}`, unitText("After=%i.mount")),
    ...mountNames.map((name) =>
      symbolicLink(`${units}/${name}.mount.wants/provision-ldconfig@${name}.service`, `../${template}`),
    ),
  ];
  // The agent runs ldconfig after an update, so the new units are no reason for a reboot.
  return files.map((file) => ({ ...file, live: true }));
}

/** Escapes a path as `systemd-escape --path` does. */
function unitNameOf(path: string): string {
  return Buffer.from(path.slice(1))
    .toString("latin1")
    .replaceAll(/^\.|[^\w:./]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`)
    .replaceAll("/", "-");
}
