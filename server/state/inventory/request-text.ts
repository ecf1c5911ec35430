import { readOptionText } from "../dhcp-options/option-text.ts";
import { parseMacs, parsePerNodeFields, type PerNodeText } from "./per-node.ts";
import { below, type Report } from "./validate/report.ts";
import type { Mac } from "../../base/lib/mac.ts";
import { readMac } from "../../base/lib/read-address.ts";
import { loaderKinds, parseLoaderKind } from "../model/arch.ts";
import type {
  AddNodesRequest,
  CommonFields,
  GroupRequest,
  OptionValue,
  SettingEdit,
  UpdateNodesRequest,
} from "../model/change-requests.ts";
import { contentOf, isBase64 } from "../model/settings/file-content.ts";
import { fileNamedLink, parsePath, shapeAt } from "../model/settings/path.ts";
import { readSettingValue } from "../model/settings/inline-yaml.ts";
import { settingsSchema } from "../model/settings/schema.ts";

/**
 * The fields of a request as people type them: on the command line and in the dashboard's forms.
 * An empty `image` or `loader` means unset.
 */
type CommonText = {
  groups?: readonly string[];
  image?: string;
  loader?: string;
  kernelArguments?: readonly string[];
  /** Each is `NAME=VALUE`. */
  options?: readonly string[];
  /** Each is `PATH=VALUE`. */
  settings?: readonly string[];
  bmcMoved?: boolean;
  dryRun?: boolean;
} & Pick<CommonFields, (typeof listEdits)[number] | "privateFiles" | "nodeFiles">;

/** The fields that change single items of a list. */
const listEdits = ["addGroups", "removeGroups", "addKernelArguments", "removeKernelArguments"] as const;

/** Paths of settings to remove. */
type UnsetText = { unset?: readonly string[] };

type NodeText = { range: string; note?: string; force?: boolean } & PerNodeText & CommonText;

export type AddNodesText = NodeText &
  UnsetText & { like?: string; fromDiscovered?: readonly string[] | true };
export type UpdateNodesText = NodeText & UnsetText & { addMacs?: readonly string[]; rename?: string };
export type GroupText = { name: string } & CommonText & UnsetText;

// The parsers report every syntax error and return the rest of the request, so that it can still be validated.

export function parseAddNodes(texts: AddNodesText, report: Report): AddNodesRequest {
  const { range, fromDiscovered } = texts;
  const request: AddNodesRequest = {
    range,
    ...parsePerNodeFields(texts, report),
    ...parseCommon(texts, report),
  };
  if (texts.note !== undefined) request.note = texts.note;
  if (texts.force !== undefined) request.force = texts.force;
  if (texts.like !== undefined) request.like = texts.like;
  if (fromDiscovered !== undefined)
    request.fromDiscovered = fromDiscovered === true ? true : parseDiscovered(fromDiscovered, report);
  return request;
}

export function parseUpdateNodes(texts: UpdateNodesText, report: Report): UpdateNodesRequest {
  const { range, addMacs, rename } = texts;
  const request: UpdateNodesRequest = {
    range,
    ...parsePerNodeFields(texts, report),
    ...parseCommon(texts, report),
  };
  if (texts.note !== undefined) request.note = texts.note;
  if (texts.force !== undefined) request.force = texts.force;
  if (addMacs !== undefined) request.addMacs = parseMacs(addMacs, below(report, ["addMacs"]));
  if (rename !== undefined) request.rename = rename;
  return request;
}

export function parseGroup(texts: GroupText, report: Report): GroupRequest {
  return { name: texts.name, ...parseCommon(texts, report) };
}

function parseCommon(texts: CommonText & UnsetText, report: Report): CommonFields {
  const { groups, image, loader, kernelArguments, options, settings, unset, dryRun } = texts;
  const fields: CommonFields = {};
  if (groups !== undefined) fields.groups = groups;
  if (image !== undefined) fields.image = image === "" ? null : image;
  if (loader !== undefined) {
    fields.loader = parseLoaderKind(loader) ?? null;
    if (fields.loader === null && loader !== "")
      report(
        ["loader"],
        `${JSON.stringify(loader)} is not a loader; expected one of ${loaderKinds.join(", ")}`,
      );
  }
  if (kernelArguments !== undefined) fields.kernelArguments = kernelArguments;
  for (const field of listEdits) if (texts[field] !== undefined) fields[field] = texts[field];
  if (options !== undefined) fields.options = parseOptions(options, report);
  if (settings !== undefined || unset !== undefined) {
    fields.settingEdits = [
      ...(unset ?? []).flatMap((text) => parseUnset(text, report)),
      ...(settings ?? []).flatMap((text) => parseSetting(text, report)),
    ];
  }
  if (texts.bmcMoved !== undefined) fields.bmcMoved = texts.bmcMoved;
  if (texts.privateFiles !== undefined) fields.privateFiles = texts.privateFiles;
  if (texts.nodeFiles !== undefined) fields.nodeFiles = texts.nodeFiles;
  if (dryRun !== undefined) fields.dryRun = dryRun;
  return fields;
}

function parseDiscovered(texts: readonly string[], report: Report): Mac[] {
  return texts.flatMap((text) => {
    const mac = readMac(text).value;
    if (mac === undefined)
      report(["fromDiscovered"], `${text} is not the MAC address of a discovered machine`);
    return mac ?? [];
  });
}

function parseOptions(texts: readonly string[], report: Report): OptionValue[] {
  const options = new Map<number, string>();
  for (const text of texts) {
    const read = readOptionText(text);
    if ("error" in read) report(["options"], read.error);
    else if (options.has(read.option.code)) report(["options"], `${text}: this option is set twice`);
    else options.set(read.option.code, Buffer.from(read.option.value).toString("hex"));
  }
  return [...options].map(([code, hex]) => ({ code, hex }));
}

function parseUnset(text: string, report: Report): SettingEdit[] {
  const path = parsePath(text);
  if (path !== undefined) return [{ op: "unset", path }];
  report(["unset"], unknownSetting(text));
  return [];
}

/** Parses `files.PATH.content.base64=DATA`, the form in which `content=@FILE` carries the bytes of a file. */
function parseEncodedContent(text: string): SettingEdit | undefined {
  const { place = "", base64 = "" } =
    /^(?<place>files\..*?\.content)(?:=|\.base64=(?<base64>.*))/s.exec(text)?.groups ?? {};
  const path = text.startsWith(`${place}.base64=`) ? parsePath(place) : undefined;
  if (path?.length !== 3) return undefined;
  // Invalid data is passed on as it is, for the schema to report.
  return { op: "set", path, value: isBase64(base64) ? contentOf(Buffer.from(base64, "base64")) : { base64 } };
}

/** Parses `PATH=VALUE`. */
export function parseSetting(text: string, report: Report): SettingEdit[] {
  const encoded = parseEncodedContent(text);
  if (encoded !== undefined) return [encoded];
  const candidates: { edit: SettingEdit; plausible: boolean; yamlError?: string }[] = [];
  // A name may contain "=" too. Take the first split that gives the path a value of the right kind.
  for (let sign = text.indexOf("="); sign !== -1; sign = text.indexOf("=", sign + 1)) {
    const written = text.slice(sign + 1);
    const parsed = parsePath(text.slice(0, sign));
    // These values are for a whole entry, so the path names a file such as eth0.link.
    const path = (/^(?:null$|\s*\{)/.test(written) ? fileNamedLink(parsed ?? []) : undefined) ?? parsed;
    const shape = path === undefined ? undefined : shapeAt(path);
    if (path === undefined || shape === undefined) continue;
    const isNull = written === "null" && path.length > 1 && shapeAt(path.slice(0, -1))?.kind === "named";
    const read = isNull ? { value: null } : readSettingValue(written, path, shape);
    if ("error" in read) {
      candidates.push({ edit: { op: "set", path, value: written }, plausible: false, yamlError: read.error });
      continue;
    }
    const { value } = read;
    const needsObject = shape.kind === "named" || shape.kind === "fields";
    candidates.push({
      edit: { op: "set", path, value },
      plausible: !needsObject || typeof value !== "string",
    });
  }
  const chosen = candidates.find(({ plausible }) => plausible) ?? candidates[0];
  if (chosen?.yamlError !== undefined) {
    report(["settings", ...chosen.edit.path], `is not valid YAML or JSON: ${chosen.yamlError}`);
    return [];
  }
  if (chosen !== undefined) return [chosen.edit];
  const [path = ""] = text.split("=", 1);
  report(
    ["settings"],
    text.includes("=") ? unknownSetting(path) : `${JSON.stringify(text)} is not of the form PATH=VALUE`,
  );
  return [];
}

function unknownSetting(path: string): string {
  const word = path.toLowerCase().replaceAll(/[-_]/g, "");
  const [name, ...others] = Object.keys(settingsSchema.shape).filter((each) =>
    each.toLowerCase().includes(word),
  );
  const guess = name === undefined || name === path || others.length > 0 ? "" : `; did you mean ${name}?`;
  return `${JSON.stringify(path)} is not a known setting (see provision help settings)${guess}`;
}
