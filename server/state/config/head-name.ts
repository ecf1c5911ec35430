import { hostname } from "node:os";
import { join } from "node:path";
import { isNodeName, nameClash } from "../model/node.ts";
import { readOrEmpty, replaceFile } from "../../base/os/files.ts";
import type { Config } from "./config.ts";

type State = Pick<Config, "stateDirectory">;

function nameFile({ stateDirectory }: State): string {
  return join(stateDirectory, "head-name");
}

/** Returns the name under which nodes know the head: the stored one, or else the host name, or `head` if that is not valid for a node. */
export function headName(config: State): string {
  const candidates = [readOrEmpty(nameFile(config)).trim(), hostname().split(".")[0]?.toLowerCase() ?? ""];
  return candidates.find((name) => isNodeName(name) && nameClash(name) === undefined) ?? "head";
}

/** Stores the head's present name, so that it stays the same on another machine. */
export function storeHeadName(config: State): void {
  const text = `${headName(config)}\n`;
  if (readOrEmpty(nameFile(config)) !== text) replaceFile(nameFile(config), text, { mode: 0o644 });
}
