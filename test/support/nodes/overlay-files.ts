import type { Core } from "../../../server/wiring/core.ts";
import type { ClusterNode } from "../../../server/state/model/node.ts";
import type { OverlayFile } from "../../../server/nodes/overlay/files/overlay-file.ts";
import { NodeFiles } from "../../../server/nodes/overlay/node-files.ts";

/** Renders a node's overlay with empty programs, which saves the seconds that it takes to build them. */
export function overlayWithoutPrograms(core: Core, node: ClusterNode): Promise<readonly OverlayFile[]> {
  const files = new NodeFiles(core.config, core.urls.base, () => core.registry.authorityCertificate());
  const empty = new Uint8Array();
  files.programs = async () => ({
    agent: empty,
    storage: empty,
    mon: empty,
    head: empty,
    migration: empty,
    hardware: empty,
  });
  const { image } = core.bootPlans.planOf(node);
  return files.of(node, core.directory, {
    ...(image && { image }),
    token: "0".repeat(64),
    sshHostKey: { privateKey: "", publicKey: node.sshPublicKey },
    storage: { mark: "0".repeat(64), wipe: undefined },
    logToken: core.credentials.logToken(node),
  });
}
