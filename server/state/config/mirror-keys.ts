import { z } from "zod";
import { optional } from "../../base/lib/described.ts";
import {
  expectedMirror,
  expectedRegistryMirror,
  isRegistryHost,
  parseMirror,
  parseRegistryMirror,
} from "../model/mirrors.ts";
import { absolutePath, section } from "./field-types.ts";

function location(parse: (text: string) => string | undefined, expected: string) {
  return z.string({ error: `expected ${expected}` }).transform((text, context) => {
    const value = parse(text);
    if (value !== undefined) return value;
    context.addIssue({ code: "custom", message: `expected ${expected}` });
    return z.NEVER;
  });
}

function archive(description: string, directory: string) {
  return optional(location(parseMirror, expectedMirror), description, `http://mirror.example/${directory}`);
}

export const mirrorsSchema = section({
  debian: archive("Replaces deb.debian.org/debian.", "debian"),
  debianSecurity: archive(
    "Replaces security.debian.org. If only `debian` is set, builds look for security updates beside that mirror, and warn if there are none.",
    "debian-security",
  ),
  ubuntu: archive("Replaces archive.ubuntu.com and security.ubuntu.com.", "ubuntu"),
  ubuntuPorts: archive("Replaces ports.ubuntu.com, which has Ubuntu for arm64.", "ubuntu-ports"),
  rocky: archive("Replaces Rocky Linux's mirrors. It contains 9/BaseOS.", "rocky"),
  alma: archive("Replaces AlmaLinux's mirrors. It contains 10/BaseOS.", "almalinux"),
  epel: archive("Replaces EPEL's mirrors. It contains 9/Everything.", "epel"),
  npm: archive(
    "Replaces the npm registry, which supplies Node.js for images of another architecture. A directory contains the file of `npm pack`.",
    "npm",
  ),
  registries: optional(
    z.record(
      z.string().refine(isRegistryHost, "expected the host name of a registry, such as docker.io"),
      location(parseRegistryMirror, expectedRegistryMirror),
    ),
    "Replacements for container registries, by host name: HOST[:PORT][/PATH], an http:// URL for a registry without TLS, or a directory.",
    { "docker.io": "registry.example/hub" },
  ),
  keyring: optional(
    absolutePath,
    "The OpenPGP keys of Debian and Ubuntu mirrors that have their own signatures, as those of aptly do. They replace the distribution's keys.",
    "/etc/provision/mirror-key.asc",
  ),
  credentialsFile: optional(
    absolutePath,
    "A file with one line `https://USER:PASSWORD@HOST` for each mirror that needs a login. Unlike this file, it can be readable only by root.",
    "/etc/provision/mirror-credentials",
  ),
});
