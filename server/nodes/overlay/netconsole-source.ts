import { netconsoleFlagFile } from "../../../common/incidents.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import type { FileSource } from "./files/file-sources.ts";

const content =
  "While this file exists, the kernel sends the output of a crash to the head. See the setting recovery.netconsole.\n";

/** Turns netconsole on and off on each node. `byDefault` is for nodes without the setting. */
export function netconsoleSource(byDefault: boolean): FileSource {
  return {
    name: "netconsole",
    inputs: () => [],
    of: (node, directory) =>
      (effectiveSettings(node, directory).recovery?.netconsole ?? byDefault)
        ? { files: [{ path: netconsoleFlagFile, content }] }
        : undefined,
  };
}
