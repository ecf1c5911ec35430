import { readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { orUndefined } from "../../base/lib/errors.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import type { ContributedFile, FileSource } from "./files/file-sources.ts";

const localTime = "/etc/localtime";
const zoneDirectory = "/usr/share/zoneinfo";

/** Gives nodes their time zone. The zone's rules come from the head, because many images have no tzdata. */
export class TimeZones {
  readonly #root: string;
  readonly #files = new Map<string, readonly ContributedFile[]>();
  readonly source: FileSource;

  /** `defaultZone` is for nodes without the setting. `root` is the head's root directory. */
  constructor(defaultZone: string | undefined, root = "/") {
    this.#root = root;
    this.source = {
      name: "the time zone",
      inputs: () => [],
      of: (node, directory) => {
        const zone = effectiveSettings(node, directory).timezone ?? defaultZone;
        if (zone === undefined) return undefined;
        const files = this.#filesOf(zone);
        if (files === undefined) throw new Error(unknownZone(zone));
        return { files };
      },
    };
  }

  /** Returns an error if the head does not have the zone. */
  error(zone: string): string | undefined {
    return this.#filesOf(zone) === undefined ? unknownZone(zone) : undefined;
  }

  #filesOf(zone: string): readonly ContributedFile[] | undefined {
    const files = this.#files.get(zone) ?? (zone === "head" ? this.#headZone() : this.#namedZone(zone));
    if (files !== undefined) this.#files.set(zone, files);
    return files;
  }

  #headZone(): readonly ContributedFile[] | undefined {
    const target = orUndefined(() => readlinkSync(join(this.#root, localTime))) ?? "";
    const named = /\/zoneinfo\/(.+)$/.exec(target)?.[1];
    if (named !== undefined) return this.#namedZone(named);
    const content = this.#read(localTime);
    // A system without the file uses UTC, as images do.
    return content === undefined ? [] : [{ path: localTime, content }];
  }

  /** systemd and ICU take the zone's name from the link, and older versions of Java take it from /etc/timezone. */
  #namedZone(zone: string): readonly ContributedFile[] | undefined {
    const path = join(zoneDirectory, zone);
    const content = this.#read(path);
    if (content === undefined) return undefined;
    return [
      { path, content },
      { path: localTime, content: "", link: `..${path}` },
      { path: "/etc/timezone", content: `${zone}\n` },
    ];
  }

  /** The directory of zones also has tables, which lack the magic number of RFC 8536. */
  #read(path: string): Buffer | undefined {
    const content = orUndefined(() => readFileSync(join(this.#root, path)));
    return content?.toString("latin1", 0, 4) === "TZif" ? content : undefined;
  }
}

function unknownZone(zone: string): string {
  return `the head has no such time zone in ${zoneDirectory}: ${zone}; timedatectl list-timezones lists the names`;
}
