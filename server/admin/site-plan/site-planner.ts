import { existsSync } from "node:fs";
import { foldNames } from "../../../common/fold-names.ts";
import { AppError, limitErrors, type ValidationError } from "../../base/lib/errors.ts";
import type { Config } from "../../state/config/config.ts";
import { contentError } from "../../state/inventory/file/source-content.ts";
import type { Target } from "../../state/inventory/target.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ImageCatalog } from "../../state/model/image.ts";
import { inherited } from "../../state/model/inherited.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { PlanResponse, RemainingStep, SiteFilesResponse } from "../../state/model/responses/changes.ts";
import { privatePathsOf } from "../../state/model/settings/secret-files.ts";
import {
  bytesOf,
  isPartOf,
  itemOf,
  kindOf,
  type SiteEntry,
  siteFilesOf,
} from "../../state/model/site-files.ts";
import { entriesInEffect, outranks, ownPlace, readOwnItem } from "../../state/site-files/own-files.ts";
import { type Proposal, proposeFiles, type WantedFiles } from "../../state/site-files/proposal.ts";
import { affectedItems, itemsOfError, neededItems, slurmNames } from "./needed-items.ts";
import { type Build, pendingBuilds } from "./builds.ts";
import { contentErrors, layoutErrors } from "./file-errors.ts";
import { entriesToStore, withoutOwnerOnlyTexts } from "./local-modes.ts";
import { isSecretEntry, shownChange, templateUses, withoutPasswords } from "./shown-changes.ts";
import type { Hooks } from "../../features/hooks.ts";

type Deps = {
  config: Config;
  catalog: ImageCatalog;
  hooks: readonly Hooks[];
  directory: Directory;
  inventory: { isUp: (node: ClusterNode) => boolean };
};

/** `rebuilt` has the nodes whose image is among the builds. */
export type SiteReview = {
  errors: ValidationError[];
  warnings: string[];
  builds: Build[];
  rebuilt: ClusterNode[];
};

export function siteError(errors: readonly ValidationError[]): AppError {
  const count = errors.length === 1 ? "1 error" : `${errors.length} errors`;
  return new AppError("invalid", `the site has ${count}`, { errors: limitErrors(errors) });
}

/** Plans the part of a change that concerns templates, Slurm's files and image definitions. */
export class SitePlanner {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Returns the stored files, for an export or a build. */
  async stored(): Promise<SiteFilesResponse> {
    const { config, directory } = this.#deps;
    const entries = [...directory.siteFiles().values()];
    const inEffect = new Set(entriesInEffect(config, directory.siteFiles(), () => true));
    const uses = templateUses([directory], privatePathsOf([...directory.groups(), ...directory.nodes()]));
    const hasPassword = (entry: SiteEntry, text = bytesOf(entry).toString()): boolean =>
      kindOf(entry.path) === "slurm" && withoutPasswords(text) !== text;
    return {
      files: entries.map(({ overrides: _overrides, ...entry }) => entry),
      outranked: entries.filter((entry) => !inEffect.has(entry)).map(({ path }) => path),
      secret: entries
        .filter((entry) => isSecretEntry(entry, uses) || hasPassword(entry))
        .map(({ path }) => path),
    };
  }

  /** @throws AppError("invalid") if the files have invalid paths or exceed a limit */
  propose(wanted: WantedFiles | undefined, skipped: readonly string[] = []): Proposal {
    const { config, directory } = this.#deps;
    const proposalFor = (files: WantedFiles | undefined): Proposal =>
      proposeFiles(directory.siteFiles(), files, (item) => readOwnItem(config, item), skipped);
    if (wanted === undefined || "former" in wanted) return proposalFor(wanted);
    const kept = wanted.merge ? directory.siteFiles().values() : [];
    const errors = layoutErrors(new Map([...siteFilesOf(kept), ...siteFilesOf(wanted.entries)]));
    if (errors.length > 0) throw siteError(errors);
    return {
      ...proposalFor({ ...wanted, entries: entriesToStore(wanted.entries, directory) }),
      ownerOnly: new Set(wanted.entries.flatMap(({ path, ownerOnly }) => (ownerOnly === true ? path : []))),
    };
  }

  /**
   * Returns the errors in files that the cluster can do without, and the items to leave out because of them. `areUnread` is true
   * for the errors of files that the client did not send, which the head's own can stand in for.
   */
  harmless(
    errors: readonly ValidationError[],
    proposed: Directory,
    areUnread = false,
  ): { errors: ValidationError[]; items: string[] } {
    if (errors.length === 0) return { errors: [], items: [] };
    const { config, hooks } = this.#deps;
    const needed = neededItems(proposed, proposed.siteFiles(), {
      defaultImage: config.image,
      features: hooks,
    });
    const found = errors.filter((error) =>
      affectedItems(error, needed).every(
        (item) => this.#isBuiltElsewhere(item) || (areUnread && this.#usesOwn(item)),
      ),
    );
    const items = found.flatMap(itemsOfError);
    // The files beside the configuration of another Slurm are not meant for the head either.
    const isForeign = items.includes("slurm.conf") && !needed.includes("slurm.conf");
    return {
      errors: found,
      items: [...items, ...slurmNames.filter((name) => isForeign && !needed.includes(name))],
    };
  }

  #storedIn(item: string): SiteEntry[] {
    return [...this.#deps.directory.siteFiles().values()].filter(({ path }) => isPartOf(item, path));
  }

  /** Returns true for an image that exists although its definition was never applied. */
  #isBuiltElsewhere(item: string): boolean {
    return (
      kindOf(item) === "image" &&
      this.#storedIn(item).length === 0 &&
      this.#deps.catalog.list().some(({ name }) => item === `images.d/${name}`)
    );
  }

  /** Returns true if the head uses an intact version of its own. */
  #usesOwn(item: string): boolean {
    const { config } = this.#deps;
    const [own, stored] = [readOwnItem(config, item), this.#storedIn(item)];
    // A whole directory, such as slurm.d, is not an item.
    if (own === undefined) return stored.length === 0 && existsSync(ownPlace(config, item) ?? "");
    return (
      outranks(own, stored) &&
      own.entries.every((entry) => contentError(entry.path, bytesOf(entry)) === undefined)
    );
  }

  /** Validates the files together with the proposed inventory. The inventory itself renders the templates. */
  async review(proposal: Proposal, proposed: Directory): Promise<SiteReview> {
    const { config, hooks } = this.#deps;
    const { files, changes, warnings } = proposal;
    const paths = changes.map(({ path }) => path);
    const errors =
      paths.length === 0 ? [] : await contentErrors(files, [...proposed.groups(), ...proposed.nodes()]);
    const reviews = await Promise.all(
      hooks.map(async (each) => each.reviewSite?.(proposal, proposed, errors)),
    );
    const nodes = files.size === 0 ? [] : proposed.nodes();
    const images = nodes.map((node) => inherited("image", node, proposed, config).value);
    const isSound = errors.every(({ source = "" }) => kindOf(source) !== "image");
    const builds = isSound ? await pendingBuilds(this.#deps, files, new Set(images)) : [];
    const items = new Set(paths.map(itemOf));
    // A problem of an unchanged definition must not block other changes.
    const ofBuilds = builds.flatMap(({ name, error }) =>
      error && items.has(`images.d/${name}`) ? [error] : [],
    );
    return {
      errors: [...errors, ...reviews.flatMap((each) => each?.errors ?? []), ...ofBuilds],
      warnings: [...warnings, ...reviews.flatMap((each) => each?.warnings ?? [])],
      builds,
      rebuilt: nodes.filter((_, at) => builds.some(({ reference }) => reference === images[at])),
    };
  }

  /** Adds the changed files and the remaining steps to a plan. */
  complete(
    answer: PlanResponse,
    target: Target,
    { changes, overridden, ownerOnly = new Set() }: Proposal,
    review: SiteReview,
  ): PlanResponse {
    const directories = changes.length === 0 ? [] : [this.#deps.directory, target.directory];
    const uses = templateUses(directories, target.secret);
    const warnings = [...(answer.warnings ?? []), ...review.warnings];
    const remaining = this.#remaining(answer, review);
    const { config, hooks } = this.#deps;
    const needed = changes.some(({ after }) => after === undefined)
      ? neededItems(target.directory, target.directory.siteFiles(), {
          defaultImage: config.image,
          features: hooks,
        })
      : [];
    const siteFiles = changes.map((change) => {
      const { path, after } = change;
      const inUse =
        after === undefined &&
        (hooks.some((each) => each.usesSiteFile?.(path)) ||
          (needed.includes(itemOf(path)) && path === `${itemOf(path)}/image.yaml`)) &&
        readOwnItem(config, itemOf(path)) === undefined;
      return { ...shownChange(change, uses), ...(inUse && { inUse }) };
    });
    const completed = {
      ...answer,
      ...(changes.length > 0 && { siteFiles }),
      ...(overridden.length > 0 && { overriddenEdits: overridden.map(({ place }) => place) }),
      ...(warnings.length > 0 && { warnings }),
      ...(remaining.length > 0 && { remaining }),
    };
    return withoutOwnerOnlyTexts(completed, target, ownerOnly);
  }

  #remaining({ reboots }: PlanResponse, { builds, rebuilt }: SiteReview): RemainingStep[] {
    const { hooks, inventory } = this.#deps;
    const steps = builds.map(({ command, reason }): RemainingStep => ({ action: "build", command, reason }));
    const built = builds.map(({ name }) => name);
    steps.push(...hooks.flatMap((each) => each.stepsAfterBuilds?.(built) ?? []));
    const names = new Set([
      ...reboots.filter(({ up }) => up).map(({ node }) => node),
      ...rebuilt.filter((node) => node.id > 0 && inventory.isUp(node)).map(({ name }) => name),
    ]);
    if (names.size > 0)
      steps.push({
        action: "reboot",
        command: `provision reboot '${foldNames([...names])}'`,
        reason: "these nodes get a part of the site only at boot",
      });
    return steps;
  }
}
