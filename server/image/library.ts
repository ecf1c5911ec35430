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
import {
  checkHistoryReaches,
  earlierVersions,
  moveTag,
  readHistory,
  removeTag,
  taggedVersion,
  type TagMove,
} from "./tags.ts";
import { findUnreadable } from "./versions.ts";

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

/** Administrative operations on image versions. Every method validates before it changes anything. */
export class ImageLibrary {
  readonly #deps: LibraryDeps;

  constructor(deps: LibraryDeps) {
    this.#deps = deps;
  }

  /** Points `tag` at the version that `reference` resolves to. */
  promote(reference: string, tag: string, dryRun: boolean): ImageChange {
    if (!isTagName(tag)) {
      throw new AppError("invalid", `${JSON.stringify(tag)} is not a valid tag`, {
        hint: "a tag of lower-case letters, digits and hyphens that starts with a letter and does not end with a hyphen, such as canary",
      });
    }
    const image = this.#find(reference);
    checkWhole(image);
    return this.#move(image, { atMs: this.#deps.clock.nowMs(), tag, version: image.version }, dryRun);
  }

  /** Points a tag back at its previous version. Each call goes back one more version. */
  rollback(name: string, tag: string, dryRun: boolean): ImageChange {
    const { store, catalog, clock } = this.#deps;
    this.#checkName(name);
    // It may name what is no version any more: then, above all, it has to go back.
    const now = taggedVersion(store, name, tag);
    if (now === undefined) this.#find(`${name}:${tag}`);
    checkHistoryReaches(store, name, tag);
    const earlier = earlierVersions(readHistory(store, name), tag, now);
    const image = earlier.flatMap((version) => catalog.find(`${name}@${version}`) ?? [])[0];
    if (image === undefined) {
      const gone =
        earlier.length === 0
          ? "the tag has no earlier version"
          : `its previous version ${earlier[0]} has been removed`;
      throw new AppError("conflict", `cannot roll back ${name}:${tag}: ${gone}`, {
        hint: `provision promote-image ${name}@VERSION (provision list-images shows the versions)`,
      });
    }
    checkWhole(image);
    return this.#move(image, { atMs: clock.nowMs(), tag, version: image.version, back: true }, dryRun);
  }

  /** Removes an unused version or, given `name:tag`, only the tag. */
  async remove(reference: string, dryRun: boolean): Promise<ImageChange> {
    const wanted = parseReference(reference);
    if (wanted?.tag !== undefined) return await this.#removeTag(wanted.name, wanted.tag, dryRun);
    if (wanted !== undefined && wanted.version === undefined) {
      throw new AppError(
        "invalid",
        `specify which version or tag of ${reference} to remove, as NAME@VERSION or NAME:TAG`,
        {
          hint: `list the versions with provision list-images, or remove old ones with provision collect-images ${reference}`,
        },
      );
    }
    const uses = await this.#deps.uses();
    const image = this.#find(reference);
    const users = usersText(uses.ofVersion(image));
    const tags = image.tags.map((tag) => `tag ${tag}`);
    const reasons = [...tags, ...users];
    if (reasons.length > 0) {
      throw new AppError("conflict", `${nameOf(image)} is in use: ${reasons.join("; ")}`, {
        hint:
          users.length > 0
            ? "first select another image wherever this version is used, and reboot the nodes that are running it"
            : `promote another version, or remove the tag: provision remove-image ${image.name}:${image.tags[0]}`,
      });
    }
    return await this.#removeAll([image], dryRun);
  }

  /** Removes unused versions of one image or of all, except the newest `keep` untagged versions of each. */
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
      return {
        dryRun,
        lines: [`${nameOf(image)} is already tagged ${move.tag}`],
        changed: [],
        freedBytes: 0,
      };
    }
    if (!dryRun) moveTag(store, image.name, move);
    return { dryRun, lines, changed: [nameOf(image)], freedBytes: 0 };
  }

  async #removeTag(name: string, tag: string, dryRun: boolean): Promise<ImageChange> {
    const { store, clock } = this.#deps;
    const uses = await this.#deps.uses();
    const image = this.#find(`${name}:${tag}`);
    if (tag === currentTag) {
      throw new AppError(
        "conflict",
        `cannot remove the tag ${name}:${tag}: every image needs a current version`,
        {
          hint: `provision promote-image ${name}@VERSION to make another version current`,
        },
      );
    }
    const users = usersText(uses.ofReference(`${name}:${tag}`));
    if (users.length > 0) {
      throw new AppError("conflict", `${name}:${tag} is in use: ${users.join("; ")}`, {
        hint: "first select another image wherever this tag is used (provision set-group, provision set-node)",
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
      throw new AppError("invalid", `${JSON.stringify(reference)} is not a valid image reference`, {
        hint: "NAME, NAME@VERSION or NAME:TAG, such as debian-13:canary",
      });
    }
    const image = this.#deps.catalog.find(reference);
    if (image !== undefined) return image;
    const unreadable = findUnreadable(this.#deps.catalog, reference);
    if (unreadable !== undefined)
      throw new AppError("environment", unreadable.message, { hint: unreadable.hint });
    this.#checkName(wanted.name);
    throw new AppError("not-found", `image ${reference} not found in the image store`, {
      hint: "provision list-images",
    });
  }

  #checkName(name: string): void {
    const names = [...new Set(this.#deps.catalog.list().map((image) => image.name))];
    if (names.includes(name)) return;
    const near = nearestName(imageNameOf(name), names);
    throw new AppError("not-found", `image ${name} not found in the image store`, {
      hint: near === undefined ? "provision list-images" : `the similar name ${near}`,
    });
  }
}

/** Returns one phrase for each kind of user, such as `set on group canary` or `running on n012`. */
export function usersText({ site, groups, nodes, running }: ImageUsers): string[] {
  return [
    ...(site ? ["default image in the configuration"] : []),
    ...(groups.length === 0 ? [] : [`set on group ${groups.join(", ")}`]),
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
        `${nameOf(image)} is incomplete: ${file} ${errnoOf(error) === "ENOENT" ? "is missing" : "cannot be read"}`,
        { hint: `provision build-image ${image.name} --force`, cause: error },
      );
    }
  }
}
