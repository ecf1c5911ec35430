import { accessSync, constants } from "node:fs";
import path from "node:path";
import { foldNames } from "../../../common/fold-names.ts";
import type { Clock } from "../../base/lib/clock.ts";
import { AppError, errnoOf } from "../../base/lib/errors.ts";
import { release } from "../../base/os/ownership.ts";
import {
  hostArchitecture,
  type ImageArchitecture,
  imageArchitectures,
} from "../../state/model/image-architecture.ts";
import type { ImageChangeResponse as ImageChange } from "../../state/model/responses/images.ts";
import type { ImageCatalog, ImageUsers, ImageVersion } from "../../state/model/image.ts";
import { currentTag, imageNameOf, isTagName, parseReference } from "../../state/model/image-reference.ts";
import { nearestName } from "../../state/model/nearest-name.ts";
import { checkStoredKernel } from "./adapt/tree-check.ts";
import { ancestryOf } from "./ancestry.ts";
import { sweepAddedFiles } from "./edit/added-files.ts";
import { checkLabMayRemove } from "./lab-store.ts";
import { removeVersions, sweepRemovals } from "./removal.ts";
import { collectable } from "./retention.ts";
import { reviewPromotion } from "./review.ts";
import { checkStandbyHas } from "./standby.ts";
import { imageArea } from "./store-areas.ts";
import {
  checkHistoryReaches,
  earlierVersions,
  linkFor,
  moveTag,
  readHistory,
  removeTag,
  tagLinks,
  type TagLink,
  type TagMove,
} from "./tags.ts";
import { findAll, findUnreadable, tagOfLink } from "./versions.ts";
import { hasRunningBuild } from "./workspace.ts";

export type LibraryDeps = {
  store: string;
  catalog: ImageCatalog;
  clock: Clock;
  /** Returns who uses which version and who names which reference. */
  uses: () => ImageUses;
  /** Returns what needs an image as a whole, apart from the users of its versions. */
  usesOfImage?: (name: string) => string[];
  /** Set for the head of a lab. */
  isLab?: boolean;
};

export type ImageUses = {
  ofVersion: (image: ImageVersion) => ImageUsers;
  /** Returns the groups and nodes that refer to a tag. With `architecture`, returns the nodes that need that architecture of it. */
  ofReference: (reference: string, architecture?: ImageArchitecture) => ImageUsers;
};

/** `force` accepts a current version that a build would hold back. */
type PromotionOptions = { architecture?: ImageArchitecture; withoutStandby?: boolean; force?: boolean };

/** Administrative operations on image versions. Every method validates before it changes anything. */
export class ImageLibrary {
  readonly #deps: LibraryDeps;

  constructor(deps: LibraryDeps) {
    this.#deps = deps;
  }

  /** Points `tag` at the versions that `reference` resolves to: that of every architecture, unless one is given. */
  promote(
    reference: string,
    tag: string,
    dryRun: boolean,
    { architecture, withoutStandby = false, force = false }: PromotionOptions = {},
  ): ImageChange {
    if (!isTagName(tag)) {
      throw new AppError("invalid", `${JSON.stringify(tag)} is not a valid tag`, {
        hint: "a tag of up to 32 lower-case letters, digits and hyphens that starts with a letter and does not end with a hyphen, such as canary",
      });
    }
    const { store, clock } = this.#deps;
    const { name } = this.#find(reference, architecture);
    const images =
      architecture === undefined ? this.#findAll(reference) : [this.#find(reference, architecture)];
    for (const image of images) {
      checkWhole(image);
      checkStoredKernel(image);
    }
    const warnings = tag === currentTag ? reviewPromotion(reference, images, { ...this.#deps, force }) : [];
    if (!withoutStandby) for (const image of images) checkStandbyHas(store, image, tag);
    const left = tagLinks(store, name, tag).filter(
      (link) =>
        link.architecture !== undefined && images.every((image) => image.architecture !== link.architecture),
    );
    const isMixed = images.length + left.length > 1;
    const changes = images.map((image) =>
      this.#move(image, { atMs: clock.nowMs(), tag }, { dryRun, isMixed }),
    );
    return {
      dryRun,
      lines: [
        ...changes.flatMap(({ lines }) => lines),
        ...left.map((link) => `${name}:${tag} (${link.architecture}): stays at ${link.version}`),
      ],
      changed: changes.flatMap(({ changed }) => changed),
      freedBytes: 0,
      ...(warnings.length > 0 && { warnings }),
    };
  }

  /** Points a tag back at its previous version. Each call goes back one more version. */
  rollback(
    name: string,
    tag: string,
    dryRun: boolean,
    architecture?: ImageArchitecture,
    withoutStandby = false,
  ): ImageChange {
    const { store, clock } = this.#deps;
    this.#checkName(name);
    // A link may name what is no version any more: then, above all, it has to go back.
    const links = tagLinks(store, name, tag);
    const isMixed = links.length > 1;
    if (isMixed && architecture === undefined) {
      const message = `${name}:${tag} has a version for ${imageArchitectures.join(" and for ")}; specify which to roll back`;
      throw new AppError("invalid", message, {
        hint: `provision rollback-image ${name}${tag === currentTag ? "" : ` --tag ${tag}`} --architecture ${imageArchitectures.join("|")}`,
      });
    }
    const link = architecture === undefined ? links[0] : linkFor(links, architecture);
    if (link === undefined) throw this.#notFound(`${name}:${tag}`, architecture);
    checkHistoryReaches(store, name, link.link);
    const earlier = earlierVersions(readHistory(store, name), link.link, link.version);
    const image = this.#firstStored(name, earlier, architecture ?? link.architecture);
    if (image === undefined) {
      const removed = earlier.find((version) => this.#deps.catalog.find(`${name}@${version}`) === undefined);
      const gone =
        removed === undefined
          ? "the tag has no earlier version"
          : `its previous version ${removed} has been removed`;
      throw new AppError("conflict", `cannot roll back ${name}:${tag}: ${gone}`, {
        hint: `provision promote-image ${name}@VERSION (provision list-images shows the versions)`,
      });
    }
    checkWhole(image);
    if (!withoutStandby) checkStandbyHas(store, image, tag);
    return this.#move(image, { atMs: clock.nowMs(), tag, back: true }, { dryRun, isMixed });
  }

  /** Removes an unused image or version or, given `name:tag`, only the tag: for every architecture, unless one is given. */
  async remove(reference: string, dryRun: boolean, architecture?: ImageArchitecture): Promise<ImageChange> {
    if (this.#deps.isLab === true) checkLabMayRemove(this.#deps.store);
    const wanted = parseReference(reference);
    if (wanted?.tag !== undefined) return this.#removeTag(wanted.name, wanted.tag, dryRun, architecture);
    if (wanted !== undefined && wanted.version === undefined)
      return await this.#removeImage(wanted.name, dryRun, architecture);
    const uses = this.#deps.uses();
    const image = this.#find(reference, architecture);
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

  /** Removes unused versions of one image or of all, except the newest `keep` untagged versions of each image and architecture. */
  async collect(name: string | undefined, keep: number, dryRun: boolean): Promise<ImageChange> {
    const { store, catalog } = this.#deps;
    if (this.#deps.isLab === true) checkLabMayRemove(store);
    if (name !== undefined) this.#checkName(name);
    const uses = this.#deps.uses();
    const all = catalog.list();
    const images = all.filter((image) => name === undefined || image.name === name);
    const ways = new Set(
      [...new Set(all.map((image) => image.name))].flatMap((each) => this.#waysBack(each)),
    );
    const isUsed = (image: ImageVersion): boolean => usersText(uses.ofVersion(image)).length > 0;
    // The next build starts from the base of a version that has a tag, or gets one back. An import or an update cannot be repeated.
    const bases = new Set(
      all
        .filter((image) => image.tags.length > 0 || ways.has(nameOf(image)) || isUsed(image))
        .map((image) => ancestryOf(image, catalog).base?.reference),
    );
    const doomed = collectable(images, {
      untagged: keep,
      isUsed: (image) => isUsed(image) || bases.has(nameOf(image)),
      isWayBack: (image) => ways.has(nameOf(image)),
    });
    const change = await this.#removeAll(doomed, dryRun);
    if (dryRun) return change;
    const names = [...new Set(images.map((image) => image.name))];
    await sweepRemovals(store, names);
    // A build copies its package files before a version lists them.
    if (!hasRunningBuild(store)) for (const each of names) sweepAddedFiles(store, each);
    return change;
  }

  /** Removes all versions of an image with their tags, its history and its logs. Files of other programs stay. */
  async #removeImage(name: string, dryRun: boolean, architecture?: ImageArchitecture): Promise<ImageChange> {
    const { store, catalog, clock } = this.#deps;
    if (architecture !== undefined) {
      throw new AppError("invalid", "a whole image cannot be removed for one architecture", {
        hint: `provision remove-image ${name}:${currentTag} --architecture ${architecture}`,
      });
    }
    const images = catalog.list().filter((image) => image.name === name);
    const reasons = images.length === 0 ? [] : this.#whyNeeded(name, images);
    if (reasons.length > 0) {
      throw new AppError("conflict", `${name} is in use: ${reasons.join("; ")}`, {
        hint: `end these uses first, or remove only its old versions: provision collect-images ${name}`,
      });
    }
    const unreadable = catalog.unreadable().find((image) => image.name === name);
    if (unreadable !== undefined)
      throw new AppError("environment", unreadable.message, { hint: unreadable.hint });
    this.#checkName(name);
    // This dry run fails for a version with a mount or a foreign file, before any tag is gone.
    const planned = await this.#removeAll(images, true);
    if (dryRun) return planned;
    for (const tag of new Set(images.flatMap(({ tags }) => tags)))
      for (const { link } of tagLinks(store, name, tag)) removeTag(store, name, link, clock.nowMs());
    const change = await this.#removeAll(images, false);
    release(imageArea(path.join(store, name)));
    return change;
  }

  /** Returns one phrase for each thing that needs the image. */
  #whyNeeded(name: string, images: readonly ImageVersion[]): string[] {
    const { store, catalog, usesOfImage } = this.#deps;
    const uses = this.#deps.uses();
    const derived = catalog
      .list()
      .filter((image) => image.name !== name)
      .filter((image) => image.tags.length + usersText(uses.ofVersion(image)).length > 0)
      .filter((image) => imageNameOf(ancestryOf(image, catalog).base?.reference ?? "") === name);
    return [
      ...new Set([
        ...images.flatMap((image) => usersText(uses.ofVersion(image))),
        ...derived.map((image) => `base of the image ${image.name}`),
        ...(usesOfImage?.(name) ?? []),
        ...(hasRunningBuild(store) ? ["a build is running in the image store"] : []),
      ]),
    ];
  }

  /** For each tag of an image, the version that a rollback would go to. */
  #waysBack(name: string): string[] {
    const { store } = this.#deps;
    const history = readHistory(store, name);
    const tags = new Set(history.map(({ tag }) => tagOfLink(tag)));
    return [...tags]
      .flatMap((tag) => tagLinks(store, name, tag))
      .flatMap(
        ({ link, version, architecture }) =>
          this.#firstStored(name, earlierVersions(history, link, version), architecture) ?? [],
      )
      .map(nameOf);
  }

  /** Earlier releases moved one link between architectures, so a history can have versions of both. */
  #firstStored(
    name: string,
    versions: readonly string[],
    architecture: ImageArchitecture | undefined,
  ): ImageVersion | undefined {
    return versions.flatMap(
      (version) => this.#deps.catalog.find(`${name}@${version}`, architecture) ?? [],
    )[0];
  }

  /** With `isMixed`, the tag has several architectures, and the line names the one that moves. */
  #move(
    image: ImageVersion,
    move: TagMove,
    { dryRun, isMixed }: { dryRun: boolean; isMixed: boolean },
  ): ImageChange {
    const { store } = this.#deps;
    const { name, version, architecture } = image;
    const before = linkFor(tagLinks(store, name, move.tag), architecture)?.version;
    if (before === version) {
      return {
        dryRun,
        lines: [`${nameOf(image)} is already tagged ${move.tag}`],
        changed: [],
        freedBytes: 0,
      };
    }
    if (!dryRun) moveTag(store, name, { ...move, version });
    const line = `${name}:${move.tag}${isMixed ? ` (${architecture})` : ""}: ${before ?? "none"} -> ${version}`;
    return { dryRun, lines: [line], changed: [nameOf(image)], freedBytes: 0 };
  }

  #removeTag(
    name: string,
    tag: string,
    dryRun: boolean,
    architecture: ImageArchitecture | undefined,
  ): ImageChange {
    const { store, clock, uses } = this.#deps;
    this.#find(`${name}:${tag}`, architecture);
    const all = tagLinks(store, name, tag);
    const links = all.filter((link) => architecture === undefined || link.architecture === architecture);
    const isWhole = links.length === all.length;
    if (isWhole && tag === currentTag) {
      throw new AppError(
        "conflict",
        `cannot remove the tag ${name}:${tag}: every image needs a current version`,
        {
          hint: `provision promote-image ${name}@VERSION to make another version current`,
        },
      );
    }
    const users = usersText(uses().ofReference(`${name}:${tag}`, isWhole ? undefined : architecture));
    if (users.length > 0) {
      throw new AppError("conflict", `${name}:${tag} is in use: ${users.join("; ")}`, {
        hint: "first select another image wherever this tag is used (provision set-group, provision set-node)",
      });
    }
    if (!dryRun) for (const { link } of links) removeTag(store, name, link, clock.nowMs());
    const label = (link: TagLink): string =>
      all.length > 1 && link.architecture !== undefined ? ` (${link.architecture})` : "";
    return {
      dryRun,
      lines: links.map((link) => `${name}:${tag}${label(link)}: ${link.version} -> none`),
      changed: links.map(({ version }) => `${name}@${version}`),
      freedBytes: 0,
    };
  }

  async #removeAll(images: readonly ImageVersion[], dryRun: boolean): Promise<ImageChange> {
    const { store } = this.#deps;
    const total = images.reduce((sum, { bytes, squashfsBytes = 0 }) => sum + bytes + squashfsBytes, 0);
    const { sharedBytes } = await removeVersions(store, images, dryRun);
    const freedBytes = Math.max(0, total - sharedBytes);
    return { dryRun, lines: images.map(nameOf), changed: images.map(nameOf), freedBytes };
  }

  #find(reference: string, architecture?: ImageArchitecture): ImageVersion {
    const image = this.#deps.catalog.find(reference, architecture);
    if (image === undefined) throw this.#notFound(reference, architecture);
    return image;
  }

  /** @throws AppError if the version of one architecture is damaged, so that no promotion leaves it out unnoticed */
  #findAll(reference: string): ImageVersion[] {
    const { catalog } = this.#deps;
    if (findUnreadable(catalog, reference) !== undefined) throw this.#notFound(reference, undefined);
    return findAll(catalog, reference);
  }

  #notFound(reference: string, architecture: ImageArchitecture | undefined): AppError {
    const wanted = parseReference(reference);
    if (wanted === undefined) {
      return new AppError("invalid", `${JSON.stringify(reference)} is not a valid image reference`, {
        hint: "NAME, NAME@VERSION or NAME:TAG, such as debian-13:canary; a name has up to 63 characters, and a tag up to 32",
      });
    }
    const unreadable = findUnreadable(this.#deps.catalog, reference);
    if (unreadable !== undefined)
      return new AppError("environment", unreadable.message, { hint: unreadable.hint });
    this.#checkName(wanted.name);
    const which = architecture === undefined ? "" : ` for ${architecture}`;
    return new AppError("not-found", `image ${reference}${which} not found in the image store`, {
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
export function usersText({ site, groups, nodes, running, slurm }: ImageUsers): string[] {
  return [
    ...(site ? ["default image in the configuration"] : []),
    ...(groups.length === 0 ? [] : [`set on group ${groups.join(", ")}`]),
    ...(nodes.length === 0 ? [] : [`set on ${foldNames(nodes)}`]),
    ...(running.length === 0 ? [] : [`running on ${foldNames(running)}`]),
    ...(slurm === true ? ["Slurm runs from it on the head, until provision slurm upgrade"] : []),
  ];
}

function nameOf({ name, version }: ImageVersion): string {
  return `${name}@${version}`;
}

/** A version out of which somebody took a file would let nodes hang: better that the tag stays where it is. */
export function checkWhole(image: ImageVersion): void {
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
        {
          hint: `provision build-image ${image.name} --force${image.architecture === hostArchitecture ? "" : ` --architecture ${image.architecture}`}`,
          cause: error,
        },
      );
    }
  }
}
