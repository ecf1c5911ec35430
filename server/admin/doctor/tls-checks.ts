import type { Config } from "../../state/config/config.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { PlainNodeResponse } from "../../state/model/responses/plain-nodes.ts";
import { type Check, fail, ok, warn } from "../../state/model/check.ts";

const name = "node tls";

/** Names the nodes that still exchange secrets in plain text, and recommends `requireTls` when there are none. */
export function tlsChecks(
  { requireTls, file }: Pick<Config, "requireTls" | "file">,
  nodes: readonly PlainNodeResponse[],
): Check[] {
  const relevant = nodes.filter(({ reason, refused }) => reason !== "setting" || !refused);
  const groups = Map.groupBy(relevant, ({ reason, image, refused }) => `${reason} ${image} ${refused}`);
  const checks = [...groups.values()].flatMap((group) =>
    group.slice(0, 1).map((first) => checkOf(namesText(group.map((node) => node.name)), first, requireTls)),
  );
  if (checks.length > 0) return checks;
  if (requireTls) return [ok(name, "all nodes must use TLS")];
  const fix = `set requireTls to true in ${file}, then restart the head`;
  return [warn(name, "no node needs plain text, but the head still allows it", fix)];
}

function checkOf(
  range: string,
  { reason, image = "", refused }: PlainNodeResponse,
  requireTls: boolean,
): Check {
  switch (reason) {
    case "image": {
      const rebuild = "build debian-13 and then the node's image with this release, and reboot";
      if (!refused)
        return warn(name, `${range}: ${image} has no TLS, so secrets are sent in plain text`, rebuild);
      const wayBack = requireTls
        ? "set requireTls to false"
        : `provision set-node ${range} --setting allowPlainBoot=true`;
      return fail(name, `${range}: cannot boot, because ${image} has no TLS`, `${rebuild}; or ${wayBack}`);
    }
    case "running": {
      const effect = refused ? "the head refuses their reports" : "reports and logs are sent in plain text";
      return warn(name, `${range}: booted without TLS, so ${effect}`, `provision reboot ${range}`);
    }
    case "setting": {
      return warn(
        name,
        `${range}: allowPlainBoot is set, but not needed`,
        "unset it on these nodes or their groups",
      );
    }
  }
}
