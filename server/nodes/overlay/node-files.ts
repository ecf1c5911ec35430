import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Config } from "../../state/config/config.ts";
import { headName } from "../../state/config/head-name.ts";
import { AppError, formatError, messageOf, type ValidationError } from "../../base/lib/errors.ts";
import { ntpServersOf, resolverOf } from "../../netboot/dhcp/option-settings.ts";
import { areSame } from "../../base/lib/reconcile.ts";
import { inSlices, mapInSteps, pollSockets } from "../../base/lib/steps.ts";
import type { Owner } from "../../state/model/description.ts";
import type { Directory } from "../../state/model/directory.ts";
import { hostArchitecture } from "../../state/model/image-architecture.ts";
import { hasTlsInitrd, type ImageVersion } from "../../state/model/image.ts";
import { similarityKey } from "../../state/model/inventory-errors.ts";
import { namesText } from "../../state/model/names-text.ts";
import { effectiveSettings, settingOrigins } from "../../state/model/settings/effective.ts";
import { networkOf } from "../../state/model/network.ts";
import type { ClusterNode, SshHostKey } from "../../state/model/node.ts";
import { exportsOf, sharedMount } from "../../netboot/nfs/exports.ts";
import { type Bundles, bundlePrograms, type NodePrograms } from "../../state/host/agent-bundle.ts";
import { ClusterFiles, hostsDigest } from "./files/cluster-files.ts";
import { contributedFiles, type FileSource, type RenderedFiles } from "./files/file-sources.ts";
import { nativeProgram } from "./files/native-program.ts";
import type { OverlayFile } from "./files/overlay-file.ts";
import {
  fileError,
  missingTemplate,
  ownFileErrors,
  ownFiles,
  renderOwnTemplate,
} from "./files/custom-files.ts";
import { commonTemplates, overlayFiles } from "./files/overlay.ts";
import { publicPart } from "./files/public-part.ts";
import { areUnchanged, type InventoryDigests } from "./files/inventory-digests.ts";
import { SharedRenderings } from "./files/shared-renderings.ts";
import { siteView } from "./files/site-view.ts";
import { sshdFiles } from "./files/sshd.ts";
import { storageConfig } from "./files/storage.ts";
import { listedNodes, nodeView, type NodeView, type OverlayInput } from "./files/view.ts";
import { templateDirectory } from "../../paths.ts";
import { createTemplates, type Templates } from "../../base/template/engine.ts";
import { BudgetError } from "../../base/template/bounds.ts";
import { CrossPrograms } from "./cross-programs.ts";
import { dependentNodes } from "./dependent-nodes.ts";
import { RenderInputs } from "./render-inputs.ts";
import { Locales } from "./locales.ts";
import { TimeZones } from "./time-zones.ts";
import type { SiteFiles } from "../../state/model/site-files.ts";
import { siteTemplates } from "./site-templates.ts";
import { changedMounts, withTestMounts } from "../../state/model/isolated-mounts.ts";
import { RunningNodes } from "../../state/model/running-nodes.ts";

/** What is one node's alone, and one boot's. */
type OverlayIdentity = Pick<OverlayInput, "token" | "sshHostKey" | "programs" | "image"> & {
  storage: Parameters<typeof storageConfig>[1];
  logToken?: string;
  bootId?: string;
};

/** The parts of the inventory from which a node's files were rendered. `own` is compared by identity. */
export type Dependencies = { own: readonly unknown[]; hosts: string; templates: readonly InventoryDigests[] };

/** Files that list more nodes than this are rendered in slices. */
const nodesAtOnce = 2000;

/** The state of validating one change. `sound` has the settings and lineages whose generated files have been rendered without an error. */
type Validation = {
  templates: Templates;
  own: Templates | undefined;
  common: ClusterFiles;
  sound: Set<object>;
};

const noPrograms: NodePrograms = {
  agent: new Uint8Array(),
  storage: new Uint8Array(),
  mon: new Uint8Array(),
  migration: new Uint8Array(),
  hardware: new Uint8Array(),
};

/** Stands in for the secrets of a boot, where the rendered overlay is not booted. */
function withoutSecrets(node: ClusterNode, programs: NodePrograms): OverlayIdentity {
  return {
    token: "0".repeat(64),
    sshHostKey: { privateKey: "", publicKey: node.sshPublicKey },
    storage: { mark: "0".repeat(64), wipe: undefined },
    programs,
  };
}

/** What runs on nodes, and on the head. `native`: the file of mexec here; `error`: why there is none. */
export type Programs = NodePrograms & Bundles & { native?: string; error?: string };

export async function makePrograms(stateDirectory: string): Promise<Programs> {
  const compile = async (): Promise<Pick<Programs, "native" | "mexec" | "error">> => {
    try {
      const native = await nativeProgram(join(stateDirectory, "native"));
      return { native, mexec: await readFile(native) };
    } catch (error) {
      if (!(error instanceof AppError)) throw error;
      return { error: `${error.message}${error.hint === undefined ? "" : `; ${error.hint}`}` };
    }
  };
  const [bundles, native] = await Promise.all([bundlePrograms(), compile()]);
  return { ...bundles, ...native };
}

/** Renders node overlays, both to serve them and to validate a proposed inventory. */
export class NodeFiles {
  readonly #config: Config;
  readonly #url: string;
  readonly #authority: () => string;
  readonly #headName: string;
  readonly #sharedMount: OverlayInput["sharedMount"];
  readonly #templates = createTemplates(templateDirectory("node"), "templates/node");
  readonly #own = new WeakMap<SiteFiles, Templates | undefined>();
  readonly #common = new ClusterFiles();
  readonly #renderings = new SharedRenderings();
  readonly #sources: FileSource[] = [];
  readonly #inputs: RenderInputs;
  readonly #locales: Locales;
  readonly #timeZones: TimeZones;
  readonly #hostKeyChanges: () => OverlayInput["hostKeyChanges"];
  readonly #runningNodes: () => RunningNodes;
  readonly crossPrograms: CrossPrograms;
  #programs: Promise<Programs> | undefined;

  /** `url` is the head's HTTP URL, and `authority` returns the certificate of the cluster's authority. */
  constructor(
    config: Config,
    url: string,
    authority: () => string,
    hostKeyChanges: () => OverlayInput["hostKeyChanges"] = () => undefined,
    runningNodes: () => RunningNodes = () => RunningNodes.none,
  ) {
    this.#runningNodes = runningNodes;
    this.#authority = authority;
    this.#hostKeyChanges = hostKeyChanges;
    this.#config = config;
    this.#url = url;
    this.#headName = headName(config);
    this.#sharedMount = sharedMount(exportsOf(config));
    this.#inputs = new RenderInputs(config);
    this.#locales = new Locales(config.locale);
    this.#timeZones = new TimeZones(config.timezone);
    this.addSource(this.#timeZones.source);
    this.crossPrograms = new CrossPrograms(join(config.stateDirectory, "native"));
  }

  /** Registers a feature that contributes files to nodes. */
  addSource(source: FileSource): void {
    this.#sources.push(source);
  }

  /** Returns what `current` depends on besides the inventory, as for `reconcile`. */
  inputs(): unknown[] {
    this.#inputs.refresh();
    const ofSources = this.#sources.flatMap((source) => source.inputs());
    const ofNodes = [this.#hostKeyChanges(), this.#runningNodes()];
    return [this.#inputs.revision(), this.crossPrograms.revision(), ...ofNodes, ...ofSources];
  }

  /** Returns true if the inventory still has what a node's files were rendered from. `inputs` covers everything else. */
  async isUnchanged(
    node: ClusterNode,
    directory: Directory,
    { own, hosts, templates }: Dependencies,
  ): Promise<boolean> {
    if (!areSame(own, this.#ownDependencies(node, directory))) return false;
    const inventory = this.#servedInventory(directory);
    if (hosts !== (await inSlices(hostsDigest(inventory)))) return false;
    for (const digests of templates) if (!(await inSlices(areUnchanged(digests, inventory)))) return false;
    return true;
  }

  /** A change replaces the object of a node or group. The mounts of a test cluster also depend on the nodes that serve them. */
  #ownDependencies(node: ClusterNode, directory: Directory): unknown[] {
    const settings = effectiveSettings(node, directory);
    const mounts = changedMounts(settings, this.#config, this.#runningNodes().addressed(directory));
    const groups = directory.lineage(node.groups).map(({ group }) => group);
    return [node, directory.siteFiles(), JSON.stringify([...mounts]), ...groups];
  }

  /**
   * Renders the overlay of a running node, without the secrets of a boot. A template or source that fails affects only the files that it
   * produces. `dependencies` is undefined after such a failure, and if the inventory has changed meanwhile.
   */
  async current(
    node: ClusterNode,
    directory: Directory,
    sshHostKey: SshHostKey,
    image?: ImageVersion,
  ): Promise<RenderedFiles & { dependencies: Dependencies | undefined }> {
    const revision = directory.revision();
    const own = { ...withoutSecrets(node, await this.#programsFor(image)), sshHostKey };
    const { ip } = this.#runningNodes().of(node);
    const input = this.#servedInput(ip === node.ip ? node : { ...node, ip }, directory, {
      ...own,
      ...(image && { image }),
    });
    const view = await this.#prepareCommon(input);
    const sources = contributedFiles(await this.#sourcesFor(input), node, directory);
    const broken = new Map<string, string>();
    const { rendered, digests } = await this.#renderOwn(input, view, (path, error) => {
      const reason = error instanceof AppError ? errorMessages(error).join("; ") : messageOf(error);
      broken.set(path, `cannot render ${path}: ${reason}`);
    });
    const files = Object.entries(input.settings.files ?? {}).filter(([path]) => !broken.has(path));
    const settings =
      broken.size === 0 ? input.settings : { ...input.settings, files: Object.fromEntries(files) };
    const keep = [...broken.keys(), ...sources.keep];
    const hosts = await inSlices(hostsDigest(input));
    const isReusable = keep.length === 0 && directory.revision() === revision;
    return {
      files: overlayFiles(
        this.#templates,
        { ...input, settings, rendered, contributed: sources.files },
        this.#common,
      ),
      dependencies: isReusable
        ? { own: this.#ownDependencies(node, directory), hosts, templates: digests }
        : undefined,
      keep,
      errors: [...broken.values(), ...sources.errors, ...this.#inputs.errors()],
    };
  }

  /** @throws AppError("invalid") for files that cannot be made */
  async of(
    node: ClusterNode,
    directory: Directory,
    own: Omit<OverlayIdentity, "programs">,
  ): Promise<readonly OverlayFile[]> {
    this.#inputs.refresh();
    const input = this.#servedInput(node, directory, {
      ...own,
      programs: await this.#programsFor(own.image),
    });
    const { rendered } = await this.#renderOwn(input, await this.#prepareCommon(input), (path, error) => {
      throw fileError(error, input.settings.files?.[path]?.secret);
    });
    const contributed = contributedFiles(await this.#sourcesFor(input), node, directory).files;
    return overlayFiles(this.#templates, { ...input, rendered, contributed }, this.#common);
  }

  async #sourcesFor({ settings, image }: OverlayInput): Promise<FileSource[]> {
    return [...this.#sources, await this.#locales.sourceFor(settings.locale, image?.root)];
  }

  /** Renders only the public part of an overlay, which is much cheaper than the whole. */
  publicPart(node: ClusterNode, directory: Directory, bootId: string, image?: ImageVersion): OverlayFile[] {
    return publicPart(this.#templates, {
      node,
      settings: effectiveSettings(node, directory),
      ...(image && { image }),
      head: this.#head(),
      network: networkOf(node.ip, this.#config.networks),
      tls: { bootId, authority: this.#authority() },
    });
  }

  /** Renders some entries of a node's setting `files`. @throws AppError("invalid") */
  siteFilesAt(node: ClusterNode, directory: Directory, paths: readonly string[]): OverlayFile[] {
    if (paths.length === 0) return [];
    const input = this.#input(node, directory, withoutSecrets(node, noPrograms));
    return ownFiles(input.settings, nodeView(input, []), input.ownTemplates, paths);
  }

  /** Adds the configuration of sshd that Provision generates for a node with these files. */
  withSshdFiles(siteFiles: readonly OverlayFile[], image: ImageVersion): OverlayFile[] {
    return [
      ...sshdFiles(this.#templates, { accounts: this.#config.accounts.enabled, image }, siteFiles),
      ...siteFiles,
    ];
  }

  /** Returns the variables that an administrator's template gets for a node. */
  templateView(node: ClusterNode, directory: Directory): object {
    const input = this.#input(node, directory, withoutSecrets(node, noPrograms));
    return siteView(input.settings, nodeView(input, []));
  }

  /** Returns the administrator's templates of a stored or proposed inventory. */
  #ownOf(directory: Directory): Templates | undefined {
    return this.#own.getOrInsertComputed(directory.siteFiles(), (files) =>
      siteTemplates(this.#config, files),
    );
  }

  #head(): OverlayInput["head"] {
    const { address, domain } = this.#config;
    return { name: this.#headName, address, domain, url: this.#url };
  }

  /** In a large inventory, caches the files that list all nodes without holding up the event loop. Returns the node's view. */
  async #prepareCommon(input: OverlayInput): Promise<NodeView> {
    const view = nodeView(input, this.#common.errors(input.nodes));
    if (input.nodes.length <= nodesAtOnce) return view;
    await pollSockets();
    await inSlices(listedNodes(input.nodes, input.head.name, input.directory));
    for (const template of commonTemplates(view, input))
      await this.#common.prepare(this.#templates, template, view, input);
    return view;
  }

  /** Renders the administrator's templates in slices, or takes the results from other nodes. */
  async #renderOwn(
    input: OverlayInput,
    view: NodeView,
    onError: (path: string, error: unknown) => void,
  ): Promise<{ rendered: Map<string, Uint8Array>; digests: InventoryDigests[] }> {
    const own = input.ownTemplates;
    const rendered = new Map<string, Uint8Array>();
    const digests: InventoryDigests[] = [];
    for (const [path, { template }] of Object.entries(input.settings.files ?? {})) {
      if (template === undefined || rendered.has(template)) continue;
      this.#inputs.use(template, own);
      try {
        if (own === undefined) throw missingTemplate(template);
        const rendering = await this.#renderings.of(own, template, siteView(input.settings, view), input);
        if ("error" in rendering) throw rendering.error;
        rendered.set(template, rendering.content);
        digests.push(rendering.digests);
      } catch (error) {
        onError(path, error);
      }
    }
    return { rendered, digests };
  }

  /** Made once. A head without a C compiler boots its nodes all the same, but without mexec. */
  programs = (): Promise<Programs> => (this.#programs ??= makePrograms(this.#config.stateDirectory));

  /** Returns the programs with mexec for the image's architecture. Without a cross compiler, mexec is left out. */
  async #programsFor(image: ImageVersion | undefined): Promise<NodePrograms> {
    const programs = await this.programs();
    if (image === undefined || image.architecture === hostArchitecture) return programs;
    const { mexec: _ofHead, ...scripts } = programs;
    const { mexec } = await this.crossPrograms.of(image.architecture);
    return { ...scripts, ...(mexec && { mexec }) };
  }

  /** Renders the nodes of a proposed inventory, and returns each error once, with all nodes that have it. Packets are answered meanwhile. */
  async errors(nodes: readonly ClusterNode[], directory: Directory): Promise<readonly ValidationError[]> {
    const sampled = this.#ownOf(directory)?.sampled();
    /** The errors of the current node's templates. Finding the files that they belong to then renders nothing again. */
    const errors = new Map<string, unknown>();
    const render: Templates["render"] = (name, view) => {
      if (errors.has(name)) throw errors.get(name);
      try {
        return sampled?.render(name, view) ?? "";
      } catch (error) {
        errors.set(name, error);
        throw error;
      }
    };
    const validation: Validation = {
      templates: this.#templates.sampled(),
      own: sampled && { ...sampled, render },
      common: new ClusterFiles(),
      sound: new Set(),
    };
    const found = new Map<string, { error: ValidationError; nodes: string[] }>();
    const take = (node: ClusterNode): void => {
      // Reaching a limit takes about a second, so the first node that does ends the check.
      if (errors.values().some(exceedsBudget)) return;
      errors.clear();
      for (const error of this.#errorsOf(node, directory, validation)) {
        // Nodes with the same error share one entry.
        const key = similarityKey(error);
        const known = found.get(key);
        if (known === undefined) found.set(key, { error, nodes: [node.name] });
        else known.nodes.push(node.name);
      }
    };
    if (nodes.length > 0) await this.#prepareLists(directory);
    await inSlices(mapInSteps(nodes, take));
    return [...found.values()].map(({ error, nodes: names }) => ({
      ...error,
      message: `${error.message} (${namesText(names)})`,
    }));
  }

  /** Computes in slices what the first synchronous rendering would otherwise compute at once. */
  async #prepareLists(directory: Directory): Promise<void> {
    await inSlices(hostsDigest({ nodes: directory.nodes(), head: this.#head(), directory }));
  }

  /** Returns a number that changes when a template in use has changed. */
  templateRevision({ isUrgent = false } = {}): number {
    this.#inputs.refresh(isUrgent);
    return this.#inputs.revision();
  }

  /** Returns a function that throws what the rendering of a node's overlay would throw. It is valid until the inventory or a template changes. */
  async trialRenderer(directory: Directory): Promise<(node: ClusterNode) => void> {
    const [templates, ownTemplates] = [this.#templates.sampled(), this.#ownOf(directory)?.sampled()];
    const common = new ClusterFiles();
    const rendered = new Set<object>();
    await this.#prepareLists(directory);
    return (node) => {
      const { files } = effectiveSettings(node, directory);
      // All other parts of the overlay depend only on values that were validated before they were stored.
      if (files === undefined) return;
      for (const { template } of Object.values(files))
        if (template !== undefined) this.#inputs.use(template, this.#ownOf(directory));
      const input = this.#input(node, directory, withoutSecrets(node, noPrograms));
      renderOwnTemplates(input.settings, nodeView(input, []), ownTemplates);
      if (!rendered.has(files))
        overlayFiles(templates, { ...input, ...(ownTemplates && { ownTemplates }) }, common);
      rendered.add(files);
    };
  }

  /** Returns nodes whose templates may fail in a proposed inventory, although their own settings are unchanged. */
  async dependentNodes(stored: Directory, proposed: Directory): Promise<readonly ClusterNode[]> {
    const own = this.#ownOf(proposed);
    return own === undefined ? [] : inSlices(dependentNodes(own, stored, proposed));
  }

  #errorsOf(
    node: ClusterNode,
    directory: Directory,
    { templates, own: ownTemplates, common, sound }: Validation,
  ): ValidationError[] {
    const settings = effectiveSettings(node, directory);
    // Generated files do not depend on variables, so a node that sets nothing else stands for all nodes of its groups.
    const setsMore = Object.keys(node.settings ?? {}).some((section) => section !== "variables");
    const kind = setsMore ? settings : directory.lineage(node.groups);
    if (sound.has(kind) && settings.files === undefined) return [];
    const zoneError = settings.timezone === undefined ? undefined : this.#timeZones.error(settings.timezone);
    if (zoneError !== undefined) {
      const { kind, name } = ownerOf(node, ["timezone"], directory);
      return [{ path: [kind, name, "settings", "timezone"], message: zoneError }];
    }
    const input = this.#input(node, directory, withoutSecrets(node, noPrograms));
    try {
      // Of the nodes that share their settings, only the administrator's templates can fail for one and not for another.
      if (sound.has(kind)) renderOwnTemplates(settings, nodeView(input, []), ownTemplates);
      else overlayFiles(templates, ownTemplates === undefined ? input : { ...input, ownTemplates }, common);
      sound.add(kind);
      return [];
    } catch (error) {
      if (!(error instanceof AppError)) throw error;
      const own = ownFileErrors(input.settings, nodeView(input, common.errors(input.nodes)), ownTemplates);
      if (own.length === 0)
        return errorMessages(error).map((message) => ({
          path: ["node", node.name],
          message,
        }));
      return own.flatMap(({ path, errors }) => {
        const { kind, name } = ownerOf(node, ["files", path], directory);
        return errors.map((error) => ({
          path: [kind, name, "settings", "files", path],
          message: formatError(error),
        }));
      });
    }
  }

  /** Returns the input for files that a node gets. They list the other nodes as those run now. */
  #servedInput(node: ClusterNode, directory: Directory, identity: OverlayIdentity): OverlayInput {
    const inventory = this.#servedInventory(directory);
    return { ...this.#input(node, inventory.directory, identity), hosts: inventory.hosts };
  }

  #servedInventory(
    stored: Directory,
  ): Required<Pick<OverlayInput, "nodes" | "hosts" | "head" | "directory">> {
    const running = this.#runningNodes();
    const directory = running.addressed(stored);
    return { nodes: directory.nodes(), hosts: running.hosts(stored.nodes()), head: this.#head(), directory };
  }

  #input(
    node: ClusterNode,
    directory: Directory,
    { storage, logToken = "", bootId = "", ...own }: OverlayIdentity,
  ): OverlayInput {
    const { address, accounts, networkServices: servers, ports } = this.#config;
    const settings = withTestMounts(effectiveSettings(node, directory), this.#config, directory);
    const ntpServers = ntpServersOf(node, this.#config, directory);
    // Only systemd-networkd passes on the servers in the boot NIC's lease, and only to systemd-timesyncd.
    const system = own.image?.system;
    const needsNtpServers =
      ntpServers.length > 0 &&
      system !== undefined &&
      (system.networkRenderer !== "networkd" || system.timeService === "chrony");
    const isHead = servers.ntp && ntpServers.length === 1 && ntpServers[0] === address;
    const ownTemplates = this.#ownOf(directory);
    const overTls = hasTlsInitrd(own.image);
    return {
      ...own,
      ...(overTls && { tls: { bootId, authority: this.#authority() } }),
      node,
      settings,
      storage: storageConfig(settings, storage),
      nodes: directory.nodes(),
      hostKeyChanges: this.#hostKeyChanges(),
      directory,
      head: this.#head(),
      network: networkOf(node.ip, this.#config.networks),
      authorizedKeys: this.#inputs.authorizedKeys(),
      accounts: accounts.enabled,
      recovery: this.#config.recovery,
      health: this.#config.health,
      sharedMount: this.#sharedMount,
      sharedSource: this.#config.sharedSource,
      exports: this.#config.exports,
      ...resolverOf(node, this.#config, directory),
      headServers: {
        ...(servers.ntp || needsNtpServers ? { time: { servers: ntpServers, isHead } } : {}),
        ...(servers.logs
          ? { logs: { address, port: ports.logs, nodeId: node.id, token: logToken, overTls } }
          : {}),
      },
      ...(ownTemplates && { ownTemplates }),
    };
  }
}

function renderOwnTemplates(
  settings: OverlayInput["settings"],
  view: NodeView,
  templates: Templates | undefined,
): void {
  const values = siteView(settings, view);
  for (const { template, secret } of Object.values(settings.files ?? {})) {
    if (template !== undefined && templates !== undefined)
      renderOwnTemplate(templates, { template, secret }, values);
  }
}

function exceedsBudget(error: unknown): boolean {
  return error instanceof AppError && error.cause instanceof BudgetError;
}

function errorMessages({ message, errors }: AppError): string[] {
  return errors.length === 0 ? [message] : errors.map(formatError);
}

/** Returns the node or group that sets a setting. For a file, that is the one that names its template. */
export function ownerOf(node: ClusterNode, setting: readonly string[], directory: Directory): Owner {
  const origins = settingOrigins(node, directory).filter(({ path }) =>
    setting.every((key, at) => path[at] === key),
  );
  const from = (origins.find(({ path }) => path[2] === "template") ?? origins[0])?.from ?? "node";
  return from === "node"
    ? { kind: "node", name: node.name }
    : { kind: "group", name: from.slice("group ".length).split(" > ").at(-1) ?? "" };
}
