/** What to do about a failed mmdebstrap, from the last of its words. */
export function failureHint(lines: readonly string[]): string | undefined {
  const text = lines.join("\n");
  return causes.find(([pattern]) => pattern.test(text))?.[1];
}

/** The lines that say why, without the noise of progress. */
export function lastWords(lines: readonly string[]): string[] {
  return lines.filter((line) => line.trim() !== "").slice(-lastLines);
}

const lastLines = 15;

const causes: readonly (readonly [RegExp, string])[] = [
  [
    /temporary failure resolving|could not resolve|could not connect|unable to connect|connection timed out|failed to fetch/i,
    "check this machine's network, DNS and http_proxy: the Debian archive could not be reached",
  ],
  [
    /lacks firmware/,
    "add the firmware package to packages in image.yaml, or remove the driver from dracut.drivers",
  ],
  [/no space left on device/i, "free up space on the file system of the image store: the disk is full"],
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
    "apt-get install qemu-user-static binfmt-support (this machine cannot run programs of the image's architecture)",
  ],
  [
    /no_pubkey|not signed|signatures couldn't be verified|keyring/i,
    "apt-get install debian-archive-keyring (the signing keys of the Debian archive are missing)",
  ],
  [
    /operation not permitted|permission denied|need to be root|must be root|superuser|unshare failed|mount failed/i,
    "run the build as root, with permission to mount file systems",
  ],
];
