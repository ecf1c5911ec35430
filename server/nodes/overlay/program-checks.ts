import { hash } from "node:crypto";
import { escapeControls } from "../../../common/escape-controls.ts";
import { messageOf, orUndefined, type ValidationError } from "../../base/lib/errors.ts";
import { mapInSlices } from "../../base/lib/slices.ts";
import type { Directory } from "../../state/model/directory.ts";
import { hostArchitecture } from "../../state/model/image-architecture.ts";
import { cachedFind, type ImageCatalog, type ImageVersion } from "../../state/model/image.ts";
import { inherited } from "../../state/model/inherited.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { resolveInside } from "../image/foreign-tree.ts";
import { runWithFiles } from "./checker-sandbox.ts";
import { checkerOf, type FileChecker } from "./file-checkers.ts";
import type { OverlayFile } from "./files/overlay-file.ts";
import type { NodeFiles } from "./node-files.ts";
import { ownerOf } from "./trial-renderings.ts";

/** `directory` is the stored inventory. */
type Deps = {
  directory: Directory;
  catalog: Pick<ImageCatalog, "find">;
  defaultImage: string;
  nodeFiles: Pick<NodeFiles, "siteFilesAt" | "withSshdFiles">;
};

/** The site's files for one program with one image. `key` identifies both. */
type Variant = {
  key: string;
  checker: FileChecker;
  reference: string;
  image: ImageVersion | undefined;
  files: readonly OverlayFile[];
};

/** Neither field is set if the program accepts the files. */
type Verdict = { rejection?: string; unchecked?: string };

/** A template can give each node another file, so a change runs only this many checks. */
const mostRuns = 8;
/** A template that lists all nodes takes quadratic time. */
const renderingMs = 1500;
const mostVerdicts = 10_000;

/** Lets the programs of the nodes' images check the site's files for them. */
export class ProgramChecks {
  readonly #deps: Deps;
  readonly #verdicts = new Map<string, Verdict>();
  /** Nodes share the files of their groups, which can be thousands. */
  readonly #checkedPaths = new WeakMap<object, string[]>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /**
   * Returns an error for each configuration that a program rejects, and warns of those that cannot be checked. What a node has already
   * with the same image is left out, so that it blocks no other change.
   */
  async errors(
    nodes: readonly ClusterNode[],
    proposed: Directory,
    warn: (message: string) => void,
  ): Promise<ValidationError[]> {
    return this.#errorsOf(
      await this.#newVariants(nodes, proposed, this.#deps.directory, warn),
      proposed,
      warn,
    );
  }

  /** Returns the errors of the stored inventory, which a new version of an image or an edited template can cause. */
  async storedErrors(): Promise<ValidationError[]> {
    const { directory } = this.#deps;
    return this.#errorsOf(await this.#newVariants(directory.nodes(), directory, undefined), directory);
  }

  async #errorsOf(
    uses: readonly Use[],
    proposed: Directory,
    warn?: (message: string) => void,
  ): Promise<ValidationError[]> {
    if (this.#verdicts.size > mostVerdicts) this.#verdicts.clear();
    const errors: ValidationError[] = [];
    const unchecked = new Map<string, string[]>();
    const budget = { runs: mostRuns };
    for (const { variant, users } of uses) {
      const verdict = this.#verdicts.get(variant.key) ?? (await this.#verdictOn(variant, budget));
      if (verdict.rejection !== undefined) errors.push(errorOf(variant, verdict.rejection, users, proposed));
      if (verdict.unchecked === undefined) continue;
      const paths = variant.files.map(({ path }) => path).join(", ");
      const names = unchecked.getOrInsert(
        `${paths}: not checked by ${variant.checker.program}, because ${verdict.unchecked}`,
        [],
      );
      for (const { name } of users) names.push(name);
    }
    for (const [message, names] of unchecked) warn?.(`${message} (${namesText(names)})`);
    return errors;
  }

  async #newVariants(
    nodes: readonly ClusterNode[],
    proposed: Directory,
    former: Directory | undefined,
    warn?: (message: string) => void,
  ): Promise<Use[]> {
    const find = cachedFind(this.#deps.catalog);
    const uses = new Map<string, Use>();
    const skipped: string[] = [];
    let spentMs = 0;
    await mapInSlices(nodes, (node) => {
      if (this.#pathsOf(node, proposed).length === 0) return;
      if (spentMs > renderingMs) return void skipped.push(node.name);
      const startMs = performance.now();
      const stored = former?.byId(node.id);
      const existing = stored && former ? this.#variantsOf(stored, former, find) : [];
      for (const variant of this.#variantsOf(node, proposed, find)) {
        if (existing.some(({ key }) => key === variant.key)) continue;
        const use = uses.get(variant.key);
        if (use === undefined) uses.set(variant.key, { variant, users: [node], shape: shapeOf(variant) });
        else use.users.push(node);
      }
      spentMs += performance.now() - startMs;
    });
    if (skipped.length > 0)
      warn?.(
        `the files of ${namesText(skipped)} were not checked by the image's programs, because rendering them takes too long`,
      );
    // The first variant of each shape comes before the second of any.
    return [...Map.groupBy(uses.values(), ({ shape }) => shape).values()]
      .flatMap((similar) => [...similar.entries()])
      .toSorted(([one], [other]) => one - other)
      .map(([, use]) => use);
  }

  #pathsOf(node: ClusterNode, directory: Directory): readonly string[] {
    const { files, boot } = effectiveSettings(node, directory);
    if (files === undefined || boot === "local") return [];
    return this.#checkedPaths.getOrInsertComputed(files, () =>
      Object.keys(files)
        .filter((path) => checkerOf(path) !== undefined)
        .sort(),
    );
  }

  #variantsOf(node: ClusterNode, directory: Directory, find: ImageCatalog["find"]): Variant[] {
    const { nodeFiles, defaultImage } = this.#deps;
    const reference = inherited("image", node, directory, { image: defaultImage }).value;
    const image = find(reference);
    // Another check reports a template that cannot be rendered.
    const all =
      orUndefined(() => nodeFiles.siteFilesAt(node, directory, this.#pathsOf(node, directory))) ?? [];
    return [...Map.groupBy(all, ({ path }) => checkerOf(path))].flatMap(([checker, files]) => {
      const parts = files.map(({ path, content, link, secret }) => [
        path,
        hash("sha256", content),
        link,
        secret,
      ]);
      return checker === undefined
        ? []
        : { key: JSON.stringify([image?.root ?? reference, parts]), checker, reference, image, files };
    });
  }

  async #verdictOn(
    { key, checker, reference, image, files }: Variant,
    budget: { runs: number },
  ): Promise<Verdict> {
    if (image === undefined) return { unchecked: `the image ${reference} is not built` };
    if (budget.runs === 0)
      return { unchecked: `one change checks at most ${mostRuns} different configurations` };
    // Without the program, nothing on the node reads the files.
    if (resolveInside(image.root, `/usr/sbin/${checker.program}`) === undefined) return {};
    if (image.architecture !== hostArchitecture)
      return { unchecked: `the image ${reference} is for ${image.architecture}` };
    if (process.getuid?.() !== 0) return { unchecked: "only root can run the programs of an image" };
    const link = files.find((file) => file.link !== undefined && file.link !== "/dev/null");
    if (link !== undefined) return { unchecked: `${link.path} is a link` };
    budget.runs -= 1;
    const run = (some: readonly OverlayFile[]): Promise<string | undefined> =>
      runWithFiles(image.root, this.#deps.nodeFiles.withSshdFiles(some, image), checker.script);
    try {
      const output = await run(files);
      if (output === undefined) return this.#verdicts.getOrInsert(key, {});
      if (checker.inconclusive.test(output))
        return { unchecked: `it needs the network or other files of a node: ${quoted(output, files)}` };
      const withoutSite = await run([]);
      if (withoutSite !== undefined)
        return { unchecked: `it also fails without the site's files: ${quoted(withoutSite, [])}` };
      return this.#verdicts.getOrInsert(key, { rejection: quoted(output, files) });
    } catch (error) {
      return { unchecked: messageOf(error) };
    }
  }
}

type Use = { variant: Variant; users: [ClusterNode, ...ClusterNode[]]; shape: string };

/** Returns a text that is equal for variants that differ only in numbers, as the names and addresses of nodes do. */
function shapeOf({ reference, files }: Variant): string {
  return (
    reference +
    hash(
      "sha256",
      Buffer.concat(files.map(({ content }) => content))
        .toString()
        .replaceAll(/\d+/g, "0"),
    )
  );
}

/** Returns a program's output as one line. If one of the files is secret, only the file and the line of the error remain. */
function quoted(output: string, files: readonly OverlayFile[]): string {
  // sshd also names the old options that it ignores, and the site's host keys, which the sandbox lacks.
  const lines = output
    .split(/[\r\n]+/)
    .filter((line) => /\w/.test(line) && !/(?:Deprecated|Unsupported) option|load host/.test(line));
  if (!files.some(({ secret }) => secret)) return escapeControls(lines.slice(0, 3).join("; ").slice(0, 500));
  const [first = ""] = lines;
  const path = namedFile(first, files)?.path;
  const line = /(?:line |^\/\S+?:)(\d+)/.exec(first)?.[1];
  return `${path === undefined || line === undefined ? "" : `${path} line ${line}: `}the details are not shown for a secret file`;
}

/** The longest path counts, because that of sshd_config is the start of those of its drop-ins. */
function namedFile(text: string, files: readonly OverlayFile[]): OverlayFile | undefined {
  return files
    .toSorted((one, other) => other.path.length - one.path.length)
    .find(({ path }) => text.includes(path));
}

function errorOf(
  { checker, reference, files }: Variant,
  rejection: string,
  users: Use["users"],
  proposed: Directory,
): ValidationError {
  const setting = ["files", (namedFile(rejection, files) ?? files[0])?.path ?? ""];
  const { kind, name } = ownerOf(users[0], setting, proposed);
  return {
    path: [kind, name, "settings", ...setting],
    message: `${checker.program} of the image ${reference} rejects it: ${rejection} (${namesText(users.map((node) => node.name))})`,
  };
}
