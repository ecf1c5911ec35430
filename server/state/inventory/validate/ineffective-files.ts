import { namesText } from "../../model/names-text.ts";
import type { Settings } from "../../model/settings/settings.ts";
import type { Change } from "../change.ts";
import { sshdWarningsOf } from "./sshd.ts";

const bootScripts = ["/etc/rc.local", "/etc/rc.d/rc.local"];

/** Returns a warning for each of the changed nodes' and groups' files that would not take effect. */
export function ineffectiveFiles({ added, updated, savedGroups }: Change): string[] {
  const groups = savedGroups.map(({ after }) => after);
  const nodes = [...added, ...updated.map(({ after }) => after)];
  const found = new Map<string, string[]>();
  // The nodes of a range share one object.
  const known = new Map<Settings, string[]>();
  for (const [prefix, owners] of [
    ["@", groups],
    ["", nodes],
  ] as const) {
    for (const { name, settings } of owners) {
      if (settings?.files === undefined) continue;
      const warnings = known.get(settings) ?? [
        ...sshdWarningsOf(settings),
        ...bootScriptWarnings(settings),
        ...kernelFileWarnings(settings),
      ];
      known.set(settings, warnings);
      for (const warning of warnings) {
        if (!found.has(warning)) found.set(warning, []);
        found.get(warning)?.push(prefix + name);
      }
    }
  }
  return [...found].map(([warning, names]) => `${warning} (${namesText(names)})`);
}

/** systemd skips a boot script that is not executable, and reports no failure. */
function bootScriptWarnings({ files }: Settings): string[] {
  return bootScripts
    .filter((path) => {
      const { content, mode, executable } = files?.[path] ?? {};
      return content !== undefined && content !== null && mode === undefined && executable === undefined;
    })
    .map(
      (path) =>
        `${path}: the script runs at boot only if it is executable; set files.${path}.executable=true`,
    );
}

/** systemd and modprobe skip these files without a message. */
function kernelFileWarnings({ files = {} }: Settings): string[] {
  return Object.keys(files).flatMap((path) => {
    if (files[path] === null) return [];
    if (path === "/etc/sysctl.conf" && !Object.hasOwn(files, "/etc/sysctl.d/99-sysctl.conf"))
      return `${path}: Debian 13 does not read this file; every image reads /etc/sysctl.d/NAME.conf`;
    return /^\/etc\/(?:sysctl|modules-load|modprobe)\.d\/(?!README|.*\.conf$)/.test(path)
      ? `${path}: the name must end in .conf, or the file has no effect`
      : [];
  });
}
