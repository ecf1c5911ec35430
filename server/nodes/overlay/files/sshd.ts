import { hostKeyFile } from "../../../../common/secrets.ts";
import type { Templates } from "../../../base/template/engine.ts";
import {
  globalSshdOptions,
  isHostCertificate,
  isSiteHostKey,
  isSshdDropIn,
  sshdConfigDirectory,
  sshdConfigFile,
} from "../../../state/model/settings/sshd.ts";
import { type OverlayFile, textFile } from "./overlay-file.ts";
import { passwordFiles } from "./sshd-passwords.ts";
import type { OverlayInput } from "./view.ts";

const reload = "sshd.service";

/** This replaces the image's file of the same name, which has the defaults and would take precedence over most of a site's files. */
const keysFile = `${sshdConfigDirectory}/provision.conf`;

const loginDefaults = {
  path: `${sshdConfigDirectory}/zz-provision.conf`,
  comment:
    "sshd uses the first value of an option, so other files in this directory override these defaults.",
  lines: [
    "PermitRootLogin prohibit-password",
    "PasswordAuthentication no",
    "KbdInteractiveAuthentication no",
    "PrintMotd no",
  ],
};

const userDefaults = {
  path: `${sshdConfigDirectory}/provision-users.conf`,
  comment:
    "Accept users from the nodes in /etc/ssh/shosts.equiv, which identify themselves with their host keys.",
  lines: ["HostbasedAuthentication yes", "IgnoreUserKnownHosts yes"],
};

/** Returns Provision's configuration of sshd. It leaves out the options that the site's files set, so their names do not matter. */
export function sshdFiles(
  templates: Templates,
  { accounts, image }: Pick<OverlayInput, "accounts" | "image">,
  siteFiles: readonly OverlayFile[],
): OverlayFile[] {
  const paths = siteFiles.map(({ path }) => path);
  const taken = new Set(
    siteFiles
      .filter(({ path }) => isConfiguration(path))
      .flatMap(({ content }) => globalSshdOptions(new TextDecoder().decode(content)))
      .map(({ keyword }) => keyword.replace(/^challengeresponse/, "kbdinteractive")),
  );
  // A site that replaces provision.conf has chosen to do without the defaults, which earlier releases wrote there.
  const defaults = [
    ...(paths.includes(keysFile) ? [] : [loginDefaults]),
    ...(accounts ? [userDefaults] : []),
  ];
  const keys = templates.render("sshd.conf", {
    hostKeys: [hostKeyFile, ...paths.filter(isSiteHostKey)],
    certificates: paths.filter(isHostCertificate),
  });
  return [
    ...(paths.includes(keysFile) ? [] : passwordFiles(siteFiles, image?.root)),
    textFile(keysFile, keys),
    ...defaults.map(({ path, comment, lines }) => {
      const kept = lines.filter((line) => !taken.has(line.slice(0, line.indexOf(" ")).toLowerCase()));
      return textFile(path, `${[`# ${comment}`, ...kept].join("\n")}\n`);
    }),
  ].map((file) => ({ ...file, live: true, reload }));
}

/** Makes a running node reload sshd when one of the site's files for it changes. */
export function withSshdReload(file: OverlayFile, { image }: Pick<OverlayInput, "image">): OverlayFile {
  const isRead = [isConfiguration, isSiteHostKey, isHostCertificate].some((test) => test(file.path));
  return isRead && image?.system?.ssh !== false ? { reload, ...file } : file;
}

function isConfiguration(path: string): boolean {
  return path === sshdConfigFile || isSshdDropIn(path);
}
