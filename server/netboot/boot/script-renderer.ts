import { randomBytes } from "node:crypto";
import type { BootIdentity } from "../../state/model/boot-identity.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { RackCache } from "../../state/model/rack-cache.ts";
import type { Templates } from "../../base/template/engine.ts";
import { type ScriptClient, type ScriptResponse, scriptView, usesCaches } from "./boot-script.ts";
import type { BootUrls, Dialect, IpFamily } from "./boot-urls.ts";
import type { RootForm } from "./root-arguments.ts";
import { ScriptCache } from "./script-cache.ts";
import type { BootPlans, RootedImage } from "./boot-plans.ts";
import { IterationCache } from "./iteration-cache.ts";

export type ScriptRendererDeps = {
  directory: Directory;
  bootPlans: Pick<BootPlans, "argumentsOf" | "rootCache">;
  templates: Readonly<Record<Dialect, Templates>>;
  /** `ipv6` is undefined if the head has no IPv6 address. No request arrives over IPv6 then. */
  urls: Readonly<{ ipv4: BootUrls; ipv6: BootUrls | undefined }>;
  rootArgument: (image: ImageVersion, form: RootForm) => string;
  /** `verified` returns a node's rack cache if it may serve a kernel and an initrd. */
  caches: { verified: (node: ClusterNode, image: ImageVersion) => RackCache | undefined };
};

type Boot = Omit<Extract<ScriptResponse, { kind: "boot" }>, "kind" | "arguments"> & RootedImage;

/** Marks where the boot ID goes in a cached script. It is as long as a boot ID, and random so that it matches no other text. */
const placeholder = randomBytes(20).toString("hex");

/** Shown instead of a real boot ID when a script is only displayed. */
export const previewBootId = "0".repeat(placeholder.length);

/** Renders the scripts of each loader from their templates, and caches those that start a boot. */
export class ScriptRenderer {
  readonly #deps: ScriptRendererDeps;
  readonly #scripts = new ScriptCache();
  readonly #templates = new IterationCache<(view: object) => string>();

  constructor(deps: ScriptRendererDeps) {
    this.#deps = deps;
  }

  render(response: ScriptResponse, client: ScriptClient): string {
    const view = scriptView(response, client, this.#urls(client.family));
    return this.#template(response.kind, client.dialect)(view);
  }

  /** Returns the script that starts a boot, and its size. */
  bootScript(
    { machine, node, image, root, bootId, smallInitrd }: Boot,
    client: ScriptClient,
  ): { text: string; bytes: number } {
    const { directory, caches, bootPlans } = this.#deps;
    const source = {
      loaderCache: usesCaches(client) ? caches.verified(node, image) : undefined,
      rootCache: bootPlans.rootCache(node, image),
      smallInitrd,
      rootOnNfs: this.#deps.rootArgument(image, "file"),
      node,
      image,
      lineage: directory.lineage(node.groups),
      template: this.#template("boot", client.dialect),
    };
    const key = `${client.dialect} ${client.via} ${client.family} ${machine.mac} ${machine.name ?? ""}`;
    return this.#scripts.script(key, source, { text: bootId, placeholder }, () =>
      this.render(
        {
          kind: "boot",
          machine,
          node,
          image,
          bootId: placeholder,
          cache: source.loaderCache,
          smallInitrd,
          arguments: bootPlans.argumentsOf(machine, node, { image, root }),
        },
        client,
      ),
    );
  }

  /**
   * Returns GRUB's initial configuration, which runs the machine's boot script in a loop. If `machine` is undefined, GRUB inserts its own
   * MAC address.
   */
  grubConfig(
    machine: BootIdentity | undefined,
    { via, family }: Pick<ScriptClient, "via" | "family">,
  ): string {
    const urls = this.#urls(family);
    const scriptPath = urls.grubScript(via, machine);
    return this.#deps.templates.grub.render("main.grub", { head: urls.base, scriptPath });
  }

  ipxeStart(family: IpFamily): string {
    return this.#deps.templates.ipxe.render("autoexec.ipxe", { head: this.#urls(family).base });
  }

  #urls(family: IpFamily): BootUrls {
    const { urls } = this.#deps;
    return urls[family] ?? urls.ipv4;
  }

  #template(kind: ScriptResponse["kind"], dialect: Dialect): (view: object) => string {
    const name = `${kind}.${dialect}`;
    return this.#templates.get(name, () => this.#deps.templates[dialect].compiled(name));
  }
}
