import { readOptionText } from "../dhcp/option-text.ts";
import { parseMacs, parsePerNodeFields, type PerNodeText } from "../inventory/per-node.ts";
import { below, type Report } from "../inventory/validate/report.ts";
import type { Mac } from "../lib/mac.ts";
import { readMac } from "../lib/read-address.ts";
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
import { parsePath, shapeAt } from "../model/settings/path.ts";
import { readSettingText } from "../model/settings/text.ts";

/**
 * Values of flags, unparsed. The CLI collects them, and `/api/nodes` and `/api/groups` accept them as request bodies. An empty `image` or
 * `loader` means unset.
 */
type CommonFlags = {
  groups?: readonly string[];
  image?: string;
  loader?: string;
  kernelArguments?: readonly string[];
  /** Each is `NAME=VALUE`. */
  options?: readonly string[];
  /** Each is `PATH=VALUE`. */
  settings?: readonly string[];
  dryRun?: boolean;
};

/** Paths of settings to remove. */
type UnsetFlags = { unset?: readonly string[] };

type NodeFlags = { range: string } & PerNodeText & CommonFlags;

export type AddNodesFlags = NodeFlags & { fromDiscovered?: readonly string[] | true };
export type UpdateNodesFlags = NodeFlags & UnsetFlags & { addMacs?: readonly string[]; rename?: string };
export type GroupFlags = { name: string } & CommonFlags & UnsetFlags;

// The parsers report every syntax error and return the rest of the request, so that it can still be validated.

export function parseAddNodes(flags: AddNodesFlags, report: Report): AddNodesRequest {
  const { range, fromDiscovered } = flags;
  const request: AddNodesRequest = {
    range,
    ...parsePerNodeFields(flags, report),
    ...parseCommon(flags, report),
  };
  if (fromDiscovered !== undefined)
    request.fromDiscovered = fromDiscovered === true ? true : parseDiscovered(fromDiscovered, report);
  return request;
}

export function parseUpdateNodes(flags: UpdateNodesFlags, report: Report): UpdateNodesRequest {
  const { range, addMacs, rename } = flags;
  const request: UpdateNodesRequest = {
    range,
    ...parsePerNodeFields(flags, report),
    ...parseCommon(flags, report),
  };
  if (addMacs !== undefined) request.addMacs = parseMacs(addMacs, below(report, ["addMacs"]));
  if (rename !== undefined) request.rename = rename;
  return request;
}

export function parseGroup(flags: GroupFlags, report: Report): GroupRequest {
  return { name: flags.name, ...parseCommon(flags, report) };
}

function parseCommon(flags: CommonFlags & UnsetFlags, report: Report): CommonFields {
  const { groups, image, loader, kernelArguments, options, settings, unset, dryRun } = flags;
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
  if (options !== undefined) fields.options = parseOptions(options, report);
  if (settings !== undefined || unset !== undefined) {
    fields.settingEdits = [
      ...(unset ?? []).flatMap((text) => parseUnset(text, report)),
      ...(settings ?? []).flatMap((text) => parseSetting(text, report)),
    ];
  }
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
    if ("fault" in read) report(["options"], read.fault);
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

function parseSetting(text: string, report: Report): SettingEdit[] {
  const encoded = parseEncodedContent(text);
  if (encoded !== undefined) return [encoded];
  const candidates: { edit: SettingEdit; plausible: boolean }[] = [];
  // A name may contain "=" too. Take the first split that gives the path a value of the right kind.
  for (let sign = text.indexOf("="); sign !== -1; sign = text.indexOf("=", sign + 1)) {
    const path = parsePath(text.slice(0, sign));
    const shape = path === undefined ? undefined : shapeAt(path);
    if (path === undefined || shape === undefined) continue;
    const written = text.slice(sign + 1);
    const isNull = written === "null" && path.length > 1 && shapeAt(path.slice(0, -1))?.kind === "named";
    const value = isNull ? null : readSettingText(written, shape);
    const needsObject = shape.kind === "named" || shape.kind === "fields";
    candidates.push({
      edit: { op: "set", path, value },
      plausible: !needsObject || typeof value !== "string",
    });
  }
  const chosen = candidates.find(({ plausible }) => plausible) ?? candidates[0];
  if (chosen !== undefined) return [chosen.edit];
  const [path = ""] = text.split("=", 1);
  report(
    ["settings"],
    text.includes("=") ? unknownSetting(path) : `${JSON.stringify(text)} is not of the form PATH=VALUE`,
  );
  return [];
}

function unknownSetting(path: string): string {
  return `${JSON.stringify(path)} is not a known setting (see provision help settings)`;
}
