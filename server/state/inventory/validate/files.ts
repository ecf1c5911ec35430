import type { EffectiveSettings } from "../../model/settings/settings.ts";
import { entriesOf, type Report } from "./report.ts";
import { reservedFile } from "./system-places.ts";

/** Without it the head would take the node for lost. */
const agentUnit = "provision-agent.service";

/** Over these every node mounts something, after its files are laid onto the root. */
const alwaysMounted = ["/run", "/tmp", "/shared"];

/** Validates files and services. `mountPoints` are those of the exports and of the `mounts` setting. */
export function checkFiles(
  settings: EffectiveSettings,
  mountPoints: readonly string[],
  report: Report,
): void {
  const files = settings.files ?? {};
  const mounts = [...alwaysMounted, ...mountPoints, ...Object.keys(settings.filesystems ?? {})].filter(
    (place) => place.startsWith("/"),
  );
  for (const [name, { template, content, reload }] of entriesOf(files)) {
    const path = ["files", name];
    if (template === undefined && content === undefined) report(path, "needs either template or content");
    if (template !== undefined && content !== undefined)
      report(path, "sets both template and content; use only one");
    if (reload === agentUnit)
      report([...path, "reload"], "cannot be the agent: restarting it would end the node's jobs");
    const reserved = reservedFile(name);
    if (reserved !== undefined) report(path, `cannot be set: ${reserved}`);
    const above = parentsOf(name).find((parent) => Object.hasOwn(files, parent));
    if (above !== undefined) report(path, `is inside ${above}, which is defined as a file`);
    const mount = mounts.find((place) => name === place || name.startsWith(`${place}/`));
    if (mount !== undefined) report(path, `would be hidden by the file system mounted at ${mount}`);
  }
  if (settings.services?.[agentUnit] === "off")
    report(
      ["services", agentUnit],
      "cannot be turned off: without the agent, the head would report the node as lost",
    );
}

/** `/a/b/c`: `/a/b`, `/a`. */
function parentsOf(path: string): string[] {
  const parents: string[] = [];
  for (let end = path.lastIndexOf("/"); end > 0; end = path.lastIndexOf("/", end - 1))
    parents.push(path.slice(0, end));
  return parents;
}
