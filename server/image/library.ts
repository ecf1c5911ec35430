import { accessSync, constants } from "node:fs";
import path from "node:path";
import { foldNames } from "../../common/fold-names.ts";
import type { Clock } from "../lib/clock.ts";
import { AppError, errnoOf } from "../lib/errors.ts";
import type { ImageChangeResponse as ImageChange } from "../model/responses.ts";
import type { ImageCatalog, ImageUsers, ImageVersion } from "../model/image.ts";
import { currentTag, imageNameOf, isTagName, parseReference } from "../model/image-reference.ts";
import { nearestName } from "../model/nearest-name.ts";
import { removeVersions, sweepRemovals } from "./removal.ts";
import { collectable } from "./retention.ts";
import { earlierVersions, moveTag, readHistory, removeTag, taggedVersion, type TagMove } from "./tags.ts";

export type LibraryDeps = {
  store: string;
  catalog: ImageCatalog;
  clock: Clock;
  /**
   * Who uses which version, by `name@version`, and who names which reference, as it is written. Tags may be moved while this is
   * found out, so they are looked at after it.
   */
  uses: () => Promise<ImageUses>;
};

export type ImageUses = {
  ofVersion: (image: ImageVersion) => ImageUsers;
  /** Who names a tag: `group canary`, `site`. */
  ofReference: (reference: string) => ImageUsers;
};

/** What an administrator does with the versions of images. Every method checks everything before it changes anything. */
export class ImageLibrary {
  readonly #deps: LibraryDeps;

  constructor(deps: LibraryDeps) {
    this.#deps = deps;
  }

  /** Lets `tag` name the version that `reference` means. */
  promote(reference: string, tag: string, dryRun: boolean): ImageChange {
    if (!isTagName(tag)) {
      throw new AppError("invalid", `${JSON.stringify(tag)} is no tag`, {
        hint: "a tag has lower-case letters, digits and inner hyphens, and begins with a letter: canary",
      });
    }
    const image = this.#find(reference);
    checkWhole(image);
    return this.#move(image, { atMs: this.#deps.clock.nowMs(), tag, version: image.version }, dryRun);
  }

  /** Lets a tag name again what it named before. Again: what it named before that. */
  rollback(name: string, tag: string, dryRun: boolean): ImageChange {
    const { store, catalog, clock } = this.#deps;
    this.#checkName(name);
    // It may name what is no version any more: then, above all, it has to go back.
    const now = taggedVersion(store, name, tag);
    if (now === undefined) this.#find(`${name}:${tag}`);
    const earlier = earlierVersions(readHistory(store, name), tag, now);
    const image = earlier.flatMap((version) => catalog.find(`${name}@${version}`) ?? [])[0];
    if (image === undefined) {
      const gone = earlier.length === 0 ? "it has named no other version" : `${earlier[0]} has been removed`;
      throw new AppError("conflict", `${name}:${tag} has nothing to go back to: ${gone}`, {
        hint: `provision promote-image ${name}@VERSION names one (provision list-images)`,
      });
    }
    checkWhole(image);
    return this.#move(image, { atMs: clock.nowMs(), tag, version: image.version, back: true }, dryRun);
  }

  /** Removes a version that nobody uses; of `name:tag` only the tag. */
  async remove(reference: string, dryRun: boolean): Promise<ImageChange> {
    const wanted = parseReference(reference);
    if (wanted?.tag !== undefined) return await this.#removeTag(wanted.name, wanted.tag, dryRun);
    if (wanted !== undefined && wanted.version === undefined) {
      throw new AppError("invalid", `${reference} is an image: name the version that is to go`, {
        hint: `provision list-images, or provision collect-images ${reference}`,
      });
    }
    const uses = await this.#deps.uses();
    const image = this.#find(reference);
    const users = usersText(uses.ofVersion(image));
    const tags = image.tags.map((tag) => `tag ${tag}`);
    const reasons = [...tags, ...users];
    if (reasons.length > 0) {
      throw new AppError("conflict", `${nameOf(image)} is used: ${reasons.join("; ")}`, {
        hint:
          users.length > 0
            ? "let them use another image first, and reboot those that run it"
            : `promote another version, or take the tag away: provision remove-image ${image.name}:${image.tags[0]}`,
      });
    }
    return await this.#removeAll([image], dryRun);
  }

  /** Removes what nobody needs; of each image, or of one, the newest `keep` untagged versions stay. */
  async collect(name: string | undefined, keep: number, dryRun: boolean): Promise<ImageChange> {
    const { store, catalog } = this.#deps;
    if (name !== undefined) this.#checkName(name);
    const uses = await this.#deps.uses();
    const images = catalog.list().filter((image) => name === undefined || image.name === name);
    const ways = new Set(
      [...new Set(images.map((image) => image.name))].flatMap((each) => this.#waysBack(each)),
    );
    const doomed = collectable(images, {
      untagged: keep,
      isUsed: (image) => usersText(uses.ofVersion(image)).length > 0,
      isWayBack: (image) => ways.has(nameOf(image)),
    });
    const change = await this.#removeAll(doomed, dryRun);
    if (!dryRun) await sweepRemovals(store, [...new Set(images.map((image) => image.name))]);
    return change;
  }

  /** For each tag of an image, the version that a rollback would go to. */
  #waysBack(name: string): string[] {
    const { store, catalog } = this.#deps;
    const history = readHistory(store, name);
    return [...new Set(history.map(({ tag }) => tag))].flatMap((tag) => {
      const now = taggedVersion(store, name, tag);
      if (now === undefined) return []; // taken away
      const earlier = earlierVersions(history, tag, now);
      const version = earlier.find((each) => catalog.find(`${name}@${each}`) !== undefined);
      return version === undefined ? [] : [`${name}@${version}`];
    });
  }

  #move(image: ImageVersion, move: TagMove & { version: string }, dryRun: boolean): ImageChange {
    const { store } = this.#deps;
    const before = taggedVersion(store, image.name, move.tag);
    const lines = [`${image.name}:${move.tag}: ${before ?? "none"} -> ${image.version}`];
    if (before === image.version) {
      return { dryRun, lines: [`${nameOf(image)} is ${move.tag} already`], changed: [], freedBytes: 0 };
    }
    if (!dryRun) moveTag(store, image.name, move);
    return { dryRun, lines, changed: [nameOf(image)], freedBytes: 0 };
  }

  async #removeTag(name: string, tag: string, dryRun: boolean): Promise<ImageChange> {
    const { store, clock } = this.#deps;
    const uses = await this.#deps.uses();
    const image = this.#find(`${name}:${tag}`);
    if (tag === currentTag) {
      throw new AppError("conflict", `${name} would be without a current version`, {
        hint: `provision promote-image ${name}@VERSION makes another current`,
      });
    }
    const users = usersText(uses.ofReference(`${name}:${tag}`));
    if (users.length > 0) {
      throw new AppError("conflict", `${name}:${tag} is used: ${users.join("; ")}`, {
        hint: "let them use another image first (provision set-group, provision set-node)",
      });
    }
    if (!dryRun) removeTag(store, name, tag, clock.nowMs());
    return {
      dryRun,
      lines: [`${name}:${tag}: ${image.version} -> none`],
      changed: [nameOf(image)],
      freedBytes: 0,
    };
  }

  async #removeAll(images: readonly ImageVersion[], dryRun: boolean): Promise<ImageChange> {
    const { store } = this.#deps;
    if (!dryRun) await removeVersions(store, images);
    const freedBytes = images.reduce((sum, { bytes, squashfsBytes = 0 }) => sum + bytes + squashfsBytes, 0);
    return { dryRun, lines: images.map(nameOf), changed: images.map(nameOf), freedBytes };
  }

  #find(reference: string): ImageVersion {
    const wanted = parseReference(reference);
    if (wanted === undefined) {
      throw new AppError("invalid", `${JSON.stringify(reference)} names no image`, {
        hint: "an image is named debian-13, debian-13@VERSION or debian-13:TAG",
      });
    }
    this.#checkName(wanted.name);
    const image = this.#deps.catalog.find(reference);
    if (image !== undefined) return image;
    throw new AppError("not-found", `the image ${reference} is not in the store`, {
      hint: "provision list-images",
    });
  }

  #checkName(name: string): void {
    const names = [...new Set(this.#deps.catalog.list().map((image) => image.name))];
    if (names.includes(name)) return;
    const near = nearestName(imageNameOf(name), names);
    throw new AppError("not-found", `there is no image ${name} in the store`, {
      hint: near === undefined ? "provision list-images" : `perhaps ${near}`,
    });
  }
}

/** One text for each kind of user: `site`, `group canary`, `nodes n[001-004]`, `running on n012`. */
export function usersText({ site, groups, nodes, running }: ImageUsers): string[] {
  return [
    ...(site ? ["site"] : []),
    ...(groups.length === 0 ? [] : [`group ${groups.join(", ")}`]),
    ...(nodes.length === 0 ? [] : [`set on ${foldNames(nodes)}`]),
    ...(running.length === 0 ? [] : [`running on ${foldNames(running)}`]),
  ];
}

function nameOf({ name, version }: ImageVersion): string {
  return `${name}@${version}`;
}

/** A version out of which somebody took a file would let nodes hang: better that the tag stays where it is. */
function checkWhole(image: ImageVersion): void {
  for (const file of [
    image.kernel,
    image.initrd,
    path.join(image.root, "usr"),
    image.squashfs ?? [],
  ].flat()) {
    try {
      accessSync(file, constants.R_OK);
    } catch (error) {
      throw new AppError(
        "conflict",
        `${nameOf(image)} is not whole: ${file} ${errnoOf(error) === "ENOENT" ? "is missing" : "cannot be read"}`,
        { hint: `provision build-image ${image.name} --force`, cause: error },
      );
    }
  }
}
