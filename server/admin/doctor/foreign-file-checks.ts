import { join } from "node:path";
import { describeObstacles, obstacleHint } from "../../base/os/ownership.ts";
import { obstaclesToImage } from "../../nodes/image/store-areas.ts";
import type { Config } from "../../state/config/config.ts";
import { type Check, warn } from "../../state/model/check.ts";
import { imageNameOf } from "../../state/model/image-reference.ts";
import { obstaclesToHead } from "../../state/store/head-areas.ts";

/** Names the foreign files that keep a feature from starting. This is a warning, because the site may never use that feature. */
export function foreignFileChecks(config: Config): Check[] {
  const image = join(config.imageStore, imageNameOf(config.image));
  const obstacles = [...obstaclesToHead(config), ...obstaclesToImage(image)];
  if (obstacles.length === 0) return [];
  const message = `${describeObstacles(obstacles)}; they stay, and the features that need these paths cannot start`;
  return [warn("foreign files", message, obstacleHint)];
}
