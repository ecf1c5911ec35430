import { installHint } from "../../base/os/system-packages.ts";

/** What to do about a failed mmdebstrap, from the last of its words. */
export function failureHint(lines: readonly string[]): string | undefined {
  const text = lines.join("\n");
  return machineProblemHint(lines) ?? causes.find(([pattern]) => pattern.test(text))?.[1];
}

/** Returns advice if this machine's disk or clock is the cause. The package managers then report a failed download or signature too. */
export function machineProblemHint(lines: readonly string[]): string | undefined {
  const text = lines.join("\n");
  if (/no space left on device/i.test(text)) return diskFullHint;
  return /is not valid yet|not live until|certificate is not yet valid/i.test(text)
    ? "correct this machine's clock: it is behind the date of the repository"
    : undefined;
}

/** Returns advice for a failed build on top of the image `base`, given the last lines of its output. */
export function derivedFailureHint(lines: readonly string[], base: string): string | undefined {
  const specific: readonly (readonly [RegExp, string | undefined])[] = [
    [/^E: (?:the script|DKMS failed)/m, undefined],
    [
      /^E: (?:cannot install the headers|the base image was built by an earlier)/m,
      `provision build-image ${base} --force, then repeat this build`,
    ],
    [/^E: the kernel \S+ has no driver/m, "check dracut.drivers in image.yaml"],
    [
      /no_pubkey|not signed|missing key|signature verification failed|(?:gpg|openpgp) check|public key .*is not installed/i,
      "check the repository's key in image.yaml: the repository or its packages are not signed with it",
    ],
    [/does not have a Release file/, "check the repository's url and suite in image.yaml"],
    [
      /failed to download metadata|cannot download repomd\.xml|usable url not found/i,
      "check the repository's url, and this machine's network, DNS and http_proxy",
    ],
    [/^E: the base image has no repository/m, "check components in image.yaml"],
    [
      /no match for argument|unable to find a match|(?:module or group|group) .* is not available/i,
      "check the package's name and version; if it is in CRB or EPEL, add the package epel-release",
    ],
    [
      /unable to locate package|has no installation candidate|was not found/i,
      "check the package's name and version; if it is not in the main component, add its component or repository to an image definition",
    ],
    [
      /unmet dependencies|unable to correct problems|nothing provides|conflicting requests|conflicts with file/i,
      "check the packages: they cannot be installed together",
    ],
    [
      /failed to fetch|error downloading packages|failed to download packages/i,
      "check the repository's address and this machine's network, DNS and http_proxy",
    ],
  ];
  const text = lines.join("\n");
  const found = specific.find(([pattern]) => pattern.test(text));
  return machineProblemHint(lines) ?? (found === undefined ? failureHint(lines) : found[1]);
}

/** The lines that say why, without the noise of progress. */
export function lastWords(lines: readonly string[]): string[] {
  return lines.filter((line) => line.trim() !== "").slice(-lastLines);
}

const lastLines = 15;

export const diskFullHint = "free up space on the file system of the image store: the disk is full";

const causes: readonly (readonly [RegExp, string])[] = [
  [
    /temporary failure resolving|could not resolve|could not connect|unable to connect|connection timed out|failed to fetch/i,
    "check this machine's network, DNS and http_proxy: the Debian archive could not be reached",
  ],
  [
    /lacks firmware/,
    "add the firmware package to packages in image.yaml, or remove the driver from dracut.drivers",
  ],
  [
    /unable to locate package|has no installation candidate/i,
    "check the packages in image.yaml: one of them does not exist in this Debian suite",
  ],
  [
    /unmet dependencies|unable to correct problems/i,
    "check the packages in image.yaml: they cannot be installed together",
  ],
  [
    /exec format error|cannot be executed/i,
    `${installHint("qemu-user-static", "binfmt-support")} (this machine cannot run programs of the image's architecture)`,
  ],
  [
    /no_pubkey|not signed|signatures couldn't be verified|keyring/i,
    `${installHint("debian-archive-keyring")} (the signing keys of the Debian archive are missing)`,
  ],
  [
    /operation not permitted|permission denied|need to be root|must be root|superuser|unshare failed|mount failed/i,
    "run the build as root, with permission to mount file systems",
  ],
];
