import { AppError, type ValidationError } from "../lib/errors.ts";
import { contentBytes } from "../model/settings/file-content.ts";
import type { EffectiveSettings, NodeFile } from "../model/settings/settings.ts";
import type { Templates } from "../template/engine.ts";
import type { OverlayFile } from "./overlay-file.ts";
import type { NodeView } from "./view.ts";

/** What an administrator's template may say; nothing of it is a secret. */
type OwnView = Pick<NodeView, "node" | "head" | "domain" | "dns" | "shared" | "nodes"> & {
  /** All that holds for the node but its files. */
  settings: Omit<EffectiveSettings, "files">;
};

/** Renders the custom files configured for a node. @throws AppError "invalid" with the template's file and line */
export function ownFiles(
  settings: EffectiveSettings,
  view: NodeView,
  templates: Templates | undefined,
): OverlayFile[] {
  const files = Object.entries(settings.files ?? {});
  if (files.length === 0) return [];
  const own = ownView(settings, view);
  const made = files.map(([path, file]): OverlayFile => {
    const { secret = false, mode = secret ? "0600" : "0644" } = file;
    const content = bytesOf(file, own, templates);
    return { place: "root", path, mode: Number.parseInt(mode, 8), content, secret };
  });
  const owners = ownersText(files);
  return owners === ""
    ? made
    : [
        ...made,
        { place: "initrd", path: ownersFile, mode: 0o644, content: Buffer.from(owners), secret: false },
      ];
}

/** Returns the rendering errors of a node's custom files, by path. */
export function ownFileFaults(
  settings: EffectiveSettings,
  view: NodeView,
  templates: Templates | undefined,
): { path: string; faults: readonly ValidationError[] }[] {
  const own = ownView(settings, view);
  return Object.entries(settings.files ?? {}).flatMap(([path, file]) => {
    try {
      bytesOf(file, own, templates);
      return [];
    } catch (error) {
      if (!(error instanceof AppError)) throw error;
      const { faults, message } = error;
      return [{ path, faults: faults.length > 0 ? faults : [{ path: [file.template ?? path], message }] }];
    }
  });
}

/** Returns the variables of an administrator's template. */
export function ownView({ files: _files, ...settings }: EffectiveSettings, view: NodeView): OwnView {
  const { node, head, domain, dns, shared } = view;
  return {
    node,
    head,
    domain,
    dns,
    shared,
    settings,
    get nodes() {
      return view.nodes;
    },
  };
}

function bytesOf({ template, content }: NodeFile, view: OwnView, templates: Templates | undefined): Buffer {
  if (template === undefined) return contentBytes(content ?? "");
  if (templates !== undefined) return Buffer.from(templates.render(template, view));
  throw new AppError("invalid", `cannot render template ${template}: no template directory is configured`, {
    hint: `add "templates: /etc/provision/templates" to the head's configuration`,
  });
}

/** `USER:GROUP PATH` for each: the initrd has the node's own system find out who that is, as nobody else knows its users. */
const ownersFile = "/provision/owners";

function ownersText(files: readonly (readonly [string, NodeFile])[]): string {
  return files.flatMap(([path, { owner }]) => (owner === undefined ? [] : `${owner} ${path}\n`)).join("");
}
