// Names and paths of the head's own installation.

/** Name under which the manifest records the head's own changes. */
export const headFeature = "head";

export const commandNames: readonly string[] = [
  "provision",
  "mon",
  "mexec",
  "mps",
  "mkill",
  "mpmake",
  "mpcc",
];

/** Where a checkout or an npm package links its commands. */
export const linkDirectory = "/usr/local/bin";

export const bashCompletionDirectory = "/etc/bash_completion.d";

export const unitName = "provision.service";

/** Keeps the API's port bound while the head is stopped. */
export const portUnitName = "provision-port.service";

/** The unit of a checkout or an npm package. It takes precedence over the Debian package's. */
export const localUnit = `/etc/systemd/system/${unitName}`;

export const packagedUnit = `/usr/lib/systemd/system/${unitName}`;

/** The command in the Debian package, and in the source of the unit. */
export const packagedCommand = "/usr/bin/provision";
