import { formatBytes } from "../../../../common/sizes.ts";
import { type FileImport, importFile, planFileImport } from "../../../nodes/image/transfer/import-file.ts";
import { linkFor, tagLinks } from "../../../nodes/image/tags.ts";
import type { ImageVersion } from "../../../state/model/image.ts";
import { currentTag } from "../../../state/model/image-reference.ts";
import type { Run } from "../../run.ts";
import { createVersion } from "./new-version.ts";

type Request = Omit<FileImport, "onProgress" | "signal" | "tag"> & { tag: string; keepTag: boolean };

/** `data` is for --json, and `lines` is for people. */
type Outcome = { data: object; lines: string[] };

/** Imports the file of export-image, or only checks it under --dry-run. */
export async function importImageFile(run: Run, request: Request): Promise<Outcome> {
  const { file, name, store, architecture } = request;
  const kept = request.keepTag ? linkFor(tagLinks(store, name, request.tag), architecture) : undefined;
  const tag = kept === undefined ? request.tag : undefined;
  const advice = ({ version }: Pick<ImageVersion, "version">): string[] =>
    kept === undefined || kept.version === version
      ? []
      : [
          `${name}:${request.tag} stays at ${kept.version}; to move it: provision promote-image ${name}@${version}${request.tag === currentTag ? "" : ` --tag ${request.tag}`}`,
        ];
  if (run.options.dryRun === true) {
    const controls = { signal: run.context.interrupt(), onProgress: () => undefined };
    const { manifest, known } = await planFileImport({ ...request, ...controls, tag });
    const { version } = known ?? manifest;
    const steps = [
      ...(known === undefined ? [`would import it (${formatBytes(manifest.bytes)})`] : ["the store has it"]),
      ...(tag === undefined ? [] : [`would tag it ${tag}`]),
    ];
    return {
      data: { dryRun: true, source: { kind: "version", path: file, version }, cached: known !== undefined },
      lines: [`${file} is an intact copy of ${name}@${version}; ${steps.join("; ")}`, ...advice({ version })],
    };
  }
  const notes: string[] = [];
  const { version, cached } = await createVersion(run, { verb: "import", name, tag, store }, (controls) =>
    importFile({ ...request, ...controls, tag, onNote: (note) => notes.push(note) }),
  );
  for (const note of notes) run.terminal.err(`provision: note: ${note}`);
  const full = `${name}@${version.version}`;
  const line = cached
    ? `${full} is already in the image store${tag === undefined ? "" : `, and is tagged ${tag}`}`
    : `imported ${full} (${formatBytes(version.bytes)})${tag === undefined ? "" : ` and tagged it ${tag}`}`;
  return { data: { version, cached, notes }, lines: [line, ...advice(version)] };
}
