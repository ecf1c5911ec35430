import { randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { BootFileUrls } from "../../../common/next-boot.ts";
import type { Clock } from "../../base/lib/clock.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { Record as RecordEvent } from "../../state/model/boot-event.ts";
import { type BootIdentity, identityOf, nodeOfIdentity, subjectOf } from "../../state/model/boot-identity.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ImageArchitecture } from "../../state/model/image-architecture.ts";
import { cachedFind, hasTlsInitrd, type ImageCatalog, type ImageVersion } from "../../state/model/image.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { Phase } from "../../state/model/phase.ts";
import type { RackCache } from "../../state/model/rack-cache.ts";
import type { SmallInitrd } from "../../state/model/small-initrd.ts";
import { bootsLocally } from "../../state/model/settings/local-boot.ts";
import type { Templates } from "../../base/template/engine.ts";
import { type BootAccess, denialText } from "./access.ts";
import type { Admission } from "./admission.ts";
import { architectureFault, architectureOfFirmware } from "./architecture-fault.ts";
import { type BootPlan, kernelArguments, lacking, planBoot, type RootPlace } from "./boot-plan.ts";
import { type Asker, ipxeAsker, type ScriptResponse, scriptView, usesCaches } from "./boot-script.ts";
import {
  type BootFile,
  type BootUrls,
  cachedBootUrls,
  cacheUrl,
  type Dialect,
  type IpFamily,
} from "./boot-urls.ts";
import { scriptArguments } from "./command-line.ts";
import type { Credentials } from "./credentials.ts";
import type { Exchanges } from "./exchanges.ts";
import type { NodeInitrds } from "./node-initrds.ts";
import { rootArguments, type RootForm } from "./root-arguments.ts";
import { ScriptCache } from "./script-cache.ts";

export type BootScriptsDeps = {
  directory: Directory;
  /** Finds a node by the identifiers (such as the UUID) that this MAC address sent in its DHCP requests. */
  nodeSeenAt: (mac: Mac) => ClusterNode | undefined;
  /** Returns the firmware type in the latest boot request from a NIC of a node. */
  firmwareOf?: (node: ClusterNode, mac: Mac) => string | undefined;
  /** Returns the node's firmware type (from its latest boot request), the image version that it fetched last, and its boot phase. */
  bootFactsOf?: (node: ClusterNode) => {
    firmware: string | undefined;
    image: string | undefined;
    phase: Phase;
  };
  /** Receives the serial numbers of unknown machines. */
  serialReports?: {
    note: (mac: Mac, address: string, text: string) => void;
    isListed: (mac: Mac) => boolean;
  };
  /** Called when a boot of this image version starts. */
  onBoot?: (image: ImageVersion) => void;
  catalog: ImageCatalog;
  credentials: Credentials;
  access: BootAccess;
  exchanges: Pick<Exchanges, "imageObstacle" | "hasUsedTls">;
  templates: Readonly<Record<Dialect, Templates>>;
  /** `ipv6` is undefined if the head has no IPv6 address. No request arrives over IPv6 then. */
  urls: Readonly<{ ipv4: BootUrls; ipv6: BootUrls | undefined }>;
  record: RecordEvent;
  clock: Clock;
  /** The image for nodes that have no image set, directly or through a group. */
  image: string;
  kernelArguments: readonly string[];
  /** `recovery.reboot` of the head's configuration. */
  rebootsByDefault: boolean;
  /** Returns the value of `root=`, such as `nfs4:10.0.1.1:/var/lib/…/rootfs:ro,vers=4.1`. */
  rootArgument: (image: ImageVersion, form: RootForm) => string;
  admission: Admission;
  /** Returns a node's rack cache if it may be used: `working` for a root file, `verified` for a kernel and an initrd. */
  caches: {
    configured: (node: ClusterNode) => RackCache | undefined;
    working: (node: ClusterNode) => RackCache | undefined;
    verified: (node: ClusterNode, image: ImageVersion) => RackCache | undefined;
    hasSmallInitrd: (node: ClusterNode, image: ImageVersion, small: SmallInitrd) => boolean;
  };
  initrds: Pick<NodeInitrds, "choose" | "cached">;
  /** Returns a monotonic time in milliseconds, for the boot queue. */
  elapsedMs: () => number;
};

/** An image version and the location of the node's root file system. */
type RootedImage = { image: ImageVersion; root: RootPlace };

/** The result of a running node's request to boot with kexec. */
export type KexecBoot =
  | { kind: "begun"; nonce: string; sources: readonly BootFileUrls[]; commandLine: string }
  | { kind: "queued" }
  | { kind: "refused"; reason: string };

/** Marks where the boot ID goes in a cached script. It is as long as a boot ID, and random so that it matches no other text. */
const placeholder = randomBytes(20).toString("hex");

/** Shown instead of a real boot ID when a script is only displayed. */
const previewNumber = "0".repeat(placeholder.length);

/** In these phases, a node has fetched the kernel of its current boot and may still fetch its overlay. */
const loadingPhases: ReadonlySet<Phase> = new Set(["kernel", "initrd", "overlay", "starting", "root"]);

/** In these boot phases the node has started its image, which proves that the image has the right architecture. */
const runningPhases: ReadonlySet<Phase> = new Set(["root", "up", "lost", "down"]);

/** Decides what each machine boots and renders its boot script, for both HTTP and TFTP. */
export class BootScripts {
  readonly #deps: BootScriptsDeps;
  readonly #scripts = new ScriptCache();
  /** Caches image lookups, which read the disk. It is cleared after each event-loop iteration, so that later requests see changes. */
  readonly #images = new Map<string, ImageVersion | undefined>();
  readonly #templates = new Map<string, (view: object) => string>();
  /** The last version found for each image reference. An unchanged version keeps its object, because ScriptCache compares with `===`. */
  readonly #lastImages = new Map<string, ImageVersion>();

  /** The image version in each node's latest boot script, by node ID. */
  readonly #scripted = new Map<number, ImageVersion>();

  constructor(deps: BootScriptsDeps) {
    this.#deps = deps;
  }

  /**
   * Finds the node that a script request is for. A loader sends only its MAC address. If that address is not in the inventory, the node is
   * found by the identifiers (such as the UUID) in the machine's earlier DHCP requests.
   */
  #nodeOf(asked: BootIdentity): ClusterNode | undefined {
    const { directory, nodeSeenAt } = this.#deps;
    const node = nodeOfIdentity(asked, directory);
    const isKnown = node !== undefined || directory.byMac(asked.mac) !== undefined;
    return isKnown ? node : nodeSeenAt(asked.mac);
  }

  /** Returns what the node would boot now. If `architecture` is specified, it replaces the detected architecture. */
  planOf(node: ClusterNode, architecture?: ImageArchitecture): BootPlan {
    return this.#plan(node, this.#deps.catalog.find, architecture);
  }

  /** Returns a function like `planOf` that looks up each image only once. Use it for many nodes. */
  planner(): (node: ClusterNode) => BootPlan {
    const find = cachedFind(this.#deps.catalog);
    return (node) => this.#plan(node, find);
  }

  /** Returns the image version in the node's latest boot script. The node's image tag may point to another version by now. */
  scriptedImage(node: ClusterNode): ImageVersion | undefined {
    // `#scripted` is empty after a restart of the head. In that case, use the version of the kernel that the node has fetched.
    return (
      this.#scripted.get(node.id) ??
      this.#fetchedImage(node, loadingPhases, this.#deps.catalog.find) ??
      this.planOf(node).image
    );
  }

  #plan(node: ClusterNode, find: ImageCatalog["find"], given?: ImageArchitecture): BootPlan {
    const { directory, image, bootFactsOf } = this.#deps;
    const architecture =
      given ??
      this.#fetchedImage(node, runningPhases, find)?.architecture ??
      architectureOfFirmware(bootFactsOf?.(node).firmware);
    return planBoot(node, directory, { find }, image, architecture);
  }

  /** Returns the image version that the node downloaded last, if the node is in one of `phases`. */
  #fetchedImage(
    node: ClusterNode,
    phases: ReadonlySet<Phase>,
    find: ImageCatalog["find"],
  ): ImageVersion | undefined {
    const facts = this.#deps.bootFactsOf?.(node);
    return facts?.image !== undefined && phases.has(facts.phase) ? find(facts.image) : undefined;
  }

  /** Returns the node's kernel arguments. `machine` is used in the URL of the root image if the root is in RAM. */
  argumentsOf(machine: BootIdentity, node: ClusterNode, { image, root }: RootedImage): string[] {
    const { directory, kernelArguments: siteArguments, rebootsByDefault, urls } = this.#deps;
    const list = rootArguments(image, root, {
      onNfs: (form) => this.#deps.rootArgument(image, form),
      // The initrd always has an IPv4 address, even if the firmware booted over IPv6.
      url: () => urls.ipv4.rootImage(machine, image),
    });
    const cache = root === "ram" ? this.#rootCache(node, image) : undefined;
    return [
      ...kernelArguments({ node, image, directory, siteArguments, rebootsByDefault, rootArguments: list }),
      // This argument is last, so that it is the first to be omitted from a command line that is too long.
      ...(cache === undefined ? [] : [`provision.cache=${cacheUrl(cache, image, "root")}`]),
    ];
  }

  /** Returns the URLs from which the node can download a root file: its rack cache, and then the head. */
  rootUrls(machine: BootIdentity, node: ClusterNode, image: ImageVersion): string[] {
    // The URLs go into a live file, which must not depend on the state of the cache. The agent skips a cache that fails.
    const cache = this.#deps.caches.configured(node);
    const fromHead = this.#deps.urls.ipv4.rootImage(machine, image);
    return cache === undefined ? [fromHead] : [cacheUrl(cache, image, "root"), fromHead];
  }

  /** Returns the cache for a root file. A file without a hash tree always comes from the head, because the node cannot verify it. */
  #rootCache(node: ClusterNode, image: ImageVersion | undefined): RackCache | undefined {
    return image?.verity && this.#deps.caches.working(node);
  }

  /** Returns the URLs of a boot through the node's rack cache, or undefined if the node must download from the head. */
  cachedBoot(
    machine: BootIdentity,
    node: ClusterNode,
    boot: { nonce: string; image: ImageVersion },
  ): Record<BootFile, string> | undefined {
    const cache = this.#deps.caches.verified(node, boot.image);
    const smallInitrd = this.#deps.initrds.cached(node)?.id;
    return cache && cachedBootUrls(this.#deps.urls.ipv4, cache, machine, { ...boot, smallInitrd });
  }

  /**
   * Starts a boot if the client at `address` may boot as the node and a download slot is free. Returns the boot script,
   * or a script that waits and retries.
   */
  beginBoot(asked: BootIdentity, address: string, asker: Asker = ipxeAsker): string {
    const { access, record, clock, admission, elapsedMs } = this.#deps;
    const node = this.#nodeOf(asked);
    if (node === undefined) return this.#wait(asked, address, asker);
    const machine = identityOf(asked.mac, node);
    const subject = subjectOf(machine.mac, node);
    const caller = { address, mac: asked.mac };
    if (bootsLocally(node, this.#deps.directory)) {
      // The script for booting from the local disk contains no secrets, so any client may fetch it.
      if (access.isNode(node, caller)) record({ kind: "local", ...subject, atMs: clock.nowMs() });
      return this.#render({ kind: "local", machine, node }, asker);
    }
    const denial = access.denyBoot(node, caller);
    if (denial !== undefined) {
      // The node is still marked as up. Retry every second, so that a node that was reset boots as soon as that mark expires.
      const seconds = denial === "running" ? 1 : 10;
      return this.#render(
        { kind: "denied", machine: asked, reason: denialText(denial, address), seconds },
        asker,
      );
    }
    const firmware = this.#deps.firmwareOf?.(node, machine.mac);
    const plan = this.#plan(node, this.#findThisTurn, architectureOfFirmware(firmware));
    const { reference, image, root } = plan;
    if (image === undefined) {
      const text = this.#tell({ kind: "no-image", machine, node, reference }, asker);
      record({ kind: "refused", ...subject, atMs: clock.nowMs(), step: "script", message: lacking(plan) });
      return text;
    }
    const reason = architectureFault(node, plan, firmware)?.message;
    if (reason !== undefined) {
      const text = this.#tell({ kind: "wrong-architecture", machine, node, reason }, asker);
      record({ kind: "refused", ...subject, atMs: clock.nowMs(), step: "script", message: reason });
      return text;
    }
    const obstacle = this.#deps.exchanges.imageObstacle(node, image);
    if (obstacle !== undefined) {
      record({ kind: "refused", ...subject, atMs: clock.nowMs(), step: "script", message: obstacle });
      const text = "this node must use TLS, but its image was built without it";
      return this.#render({ kind: "denied", machine: asked, reason: text, seconds: 10 }, asker);
    }
    const turn = admission.ask(node.id, elapsedMs());
    if (turn.kind === "wait") {
      if (turn.joined) record({ kind: "waiting", ...subject, atMs: clock.nowMs(), before: turn.before });
      return this.#busy(machine, node, turn.before, asker);
    }
    const nonce = this.#newBoot(node, machine.mac, image);
    const smallInitrd = this.#deps.initrds.cached(node)?.id;
    const { text, bytes } = this.#bootScript({ machine, node, image, root, nonce, smallInitrd }, asker);
    record({ kind: "script", ...subject, atMs: clock.nowMs(), bytes, known: true });
    return text;
  }

  #wait(machine: BootIdentity, address: string, asker: Asker): string {
    const { serialReports } = this.#deps;
    if (asker.serial !== undefined) serialReports?.note(machine.mac, address, asker.serial);
    const answer = {
      kind: "wait",
      machine,
      isListed: serialReports?.isListed(machine.mac) === true,
    } as const;
    // GRUB reports its serial number from within a script that has already been recorded.
    return asker.dialect === "grub" && asker.serial !== undefined
      ? this.#render(answer, asker)
      : this.#tell(answer, asker);
  }

  /** Starts a boot for which the node's agent is the loader. It gets the files and arguments that iPXE would get on the NIC `mac`. */
  beginKexec(node: ClusterNode, mac: Mac, architecture: ImageArchitecture): KexecBoot {
    const { directory, admission, elapsedMs, urls } = this.#deps;
    if (bootsLocally(node, directory)) return { kind: "refused", reason: "it boots from its local disk" };
    const plan = this.planOf(node, architecture);
    const { image, root } = plan;
    if (image === undefined) return { kind: "refused", reason: lacking(plan) };
    if (image.architecture !== architecture) {
      const reason = `image ${image.name} is built for ${image.architecture}, but the node runs ${architecture}`;
      return { kind: "refused", reason };
    }
    // The whole overlay of such a version needs the credential, which an agent with TLS does not send in plain text.
    if (!hasTlsInitrd(image) && this.#deps.exchanges.hasUsedTls(node))
      return { kind: "refused", reason: `image ${image.name}@${image.version} was built without TLS` };
    if (admission.ask(node.id, elapsedMs()).kind === "wait") return { kind: "queued" };
    const machine = identityOf(mac, node);
    const nonce = this.#newBoot(node, machine.mac, image);
    const url = (file: BootFile): string => urls.ipv4.file(machine, { nonce, image }, file);
    const list = this.argumentsOf(machine, node, { image, root });
    const cached = this.cachedBoot(machine, node, { nonce, image });
    const fromHead = { kernel: url("kernel"), initrd: url("initrd"), overlay: url("overlay") };
    return {
      kind: "begun",
      nonce,
      sources: cached === undefined ? [fromHead] : [cached, fromHead],
      commandLine: scriptArguments(list, { dialect: "ipxe", mac, url }),
    };
  }

  /** Returns the ID of a new boot of this image version. */
  #newBoot(node: ClusterNode, mac: Mac, image: ImageVersion): string {
    const { credentials, clock, initrds, caches } = this.#deps;
    const nonce = credentials.beginBoot(node, clock.nowMs());
    initrds.choose(node, mac, image, (small) => caches.hasSmallInitrd(node, image, small));
    this.#scripted.set(node.id, image);
    this.#deps.onBoot?.(image);
    return nonce;
  }

  /** Returns a script that waits and retries, for use when the connection limit is reached. Does not start a boot. */
  putOff(asked: BootIdentity, asker: Asker): string {
    const { admission, elapsedMs } = this.#deps;
    const node = this.#nodeOf(asked);
    if (node === undefined) return this.#render({ kind: "wait", machine: asked }, asker);
    return this.#busy(asked, node, admission.counts(elapsedMs()).waiting, asker);
  }

  /**
   * Returns GRUB's initial configuration, which runs the machine's boot script in a loop. If `machine` is undefined, GRUB inserts its own
   * MAC address.
   */
  grubConfig(machine: BootIdentity | undefined, { via, family }: Pick<Asker, "via" | "family">): string {
    const urls = this.#urls(family);
    const scriptPath = urls.grubScript(via, machine);
    return this.#deps.templates.grub.render("main.grub", { head: urls.base, scriptPath });
  }

  /** Returns the script that this machine would receive, without starting a boot or taking a download slot. */
  peek(asked: BootIdentity, asker: Asker = ipxeAsker, architecture?: ImageArchitecture): string {
    const node = this.#nodeOf(asked);
    if (node === undefined) return this.#render({ kind: "wait", machine: asked }, asker);
    const machine = identityOf(asked.mac, node);
    if (bootsLocally(node, this.#deps.directory))
      return this.#render({ kind: "local", machine, node }, asker);
    const { reference, image, root } = this.planOf(node, architecture);
    if (image === undefined) return this.#render({ kind: "no-image", machine, node, reference }, asker);
    return this.#bootScript({ machine, node, image, root, nonce: previewNumber }, asker).text;
  }

  /** Returns the script that this node would receive. */
  preview(node: ClusterNode, asker: Asker, architecture?: ImageArchitecture): string {
    const [mac] = node.macs;
    if (mac === undefined) return `# ${node.name} has no MAC address, so its boot script cannot be shown\n`;
    return this.peek({ mac }, asker, architecture);
  }

  /** Returns true if the node has started its image. A root file that it downloads then is for a later boot. */
  hasStarted(node: ClusterNode): boolean {
    return runningPhases.has(this.#deps.bootFactsOf?.(node).phase ?? "new");
  }

  /** Records that the node has downloaded part of its kernel, initrd, overlay or root image. */
  progress(node: ClusterNode): void {
    this.#deps.admission.progress(node.id, this.#deps.elapsedMs());
  }

  /** Records that the node has started a download. */
  begins(node: ClusterNode, file: BootFile | "image"): void {
    if (file === "image") this.#deps.admission.enter(node.id, this.#deps.elapsedMs());
    this.progress(node);
    if (file === "initrd") this.#deps.admission.initrd(node.id, false);
  }

  /**
   * Records a finished download, and releases the download slot after the last file. The last file is the root image if the root is in RAM
   * and comes from the head, and otherwise the overlay.
   */
  loaded(node: ClusterNode, file: BootFile | "image"): void {
    if (file === "initrd") this.#deps.admission.initrd(node.id, true);
    const { root, image } = this.planOf(node);
    const awaitsRoot = root === "ram" && this.#rootCache(node, image) === undefined;
    if (file === "image" || (file === "overlay" && !awaitsRoot)) this.#deps.admission.done(node.id);
  }

  /** Returns the number of machines ahead of this node in the boot queue, or undefined if it is not queued. */
  placeOf(node: ClusterNode): number | undefined {
    return this.#deps.admission.placeOf(node.id, this.#deps.elapsedMs());
  }

  /** Returns true while the node is in the boot queue, or makes progress with its downloads. */
  isLoading(node: ClusterNode): boolean {
    return this.#deps.admission.holds(node.id, this.#deps.elapsedMs());
  }

  counters(): { loading: number; waiting: number } {
    return this.#deps.admission.counts(this.#deps.elapsedMs());
  }

  /** Returns a script that waits and retries. Machines further back in the queue wait longer, to limit the request rate. */
  #busy(machine: BootIdentity, node: ClusterNode, before: number, asker: Asker): string {
    const seconds = Math.min(10, 2 + Math.floor(before / 50));
    return this.#render({ kind: "busy", machine, node, before, seconds }, asker);
  }

  #bootScript(
    {
      machine,
      node,
      image,
      root,
      nonce,
      smallInitrd,
    }: Omit<Extract<ScriptResponse, { kind: "boot" }>, "kind" | "arguments"> & RootedImage,
    asker: Asker,
  ): { text: string; bytes: number } {
    const { directory, caches } = this.#deps;
    const source = {
      loaderCache: usesCaches(asker) ? caches.verified(node, image) : undefined,
      rootCache: this.#rootCache(node, image),
      smallInitrd,
      rootOnNfs: this.#deps.rootArgument(image, "file"),
      node,
      image,
      lineage: directory.lineage(node.groups),
      template: this.#template("boot", asker.dialect),
    };
    const key = `${asker.dialect} ${asker.via} ${asker.family} ${machine.mac} ${machine.name ?? ""}`;
    return this.#scripts.script(key, source, { text: nonce, placeholder }, () =>
      this.#render(
        {
          kind: "boot",
          machine,
          node,
          image,
          nonce: placeholder,
          cache: source.loaderCache,
          smallInitrd,
          arguments: this.argumentsOf(machine, node, { image, root }),
        },
        asker,
      ),
    );
  }

  #tell(
    answer: Extract<ScriptResponse, { kind: "wait" | "no-image" | "wrong-architecture" }>,
    asker: Asker,
  ): string {
    const text = this.#render(answer, asker);
    const { record, clock } = this.#deps;
    record({
      kind: "script",
      ...subjectOf(answer.machine.mac, answer.kind === "wait" ? undefined : answer.node),
      atMs: clock.nowMs(),
      bytes: Buffer.byteLength(text),
      known: answer.kind !== "wait",
    });
    return text;
  }

  #render(answer: ScriptResponse, asker: Asker): string {
    return this.#template(answer.kind, asker.dialect)(scriptView(answer, asker, this.#urls(asker.family)));
  }

  #urls(family: IpFamily): BootUrls {
    const { urls } = this.#deps;
    return urls[family] ?? urls.ipv4;
  }

  readonly #findThisTurn: ImageCatalog["find"] = (reference, architecture) => {
    const key = `${reference} ${architecture}`;
    if (!this.#images.has(key)) {
      this.#forgetNextTurn();
      this.#images.set(key, this.#sameImage(key, this.#deps.catalog.find(reference, architecture)));
    }
    return this.#images.get(key);
  };

  #sameImage(key: string, found: ImageVersion | undefined): ImageVersion | undefined {
    const last = this.#lastImages.get(key);
    if (found === undefined) this.#lastImages.delete(key);
    else if (!isDeepStrictEqual(found, last)) this.#lastImages.set(key, found);
    return this.#lastImages.get(key);
  }

  #template(kind: ScriptResponse["kind"], dialect: Dialect): (view: object) => string {
    const name = `${kind}.${dialect}`;
    let run = this.#templates.get(name);
    if (run === undefined) {
      this.#forgetNextTurn();
      run = this.#deps.templates[dialect].compiled(name);
      this.#templates.set(name, run);
    }
    return run;
  }

  #forgetNextTurn(): void {
    if (this.#images.size + this.#templates.size > 0) return;
    setImmediate(() => {
      this.#images.clear();
      this.#templates.clear();
    });
  }
}
