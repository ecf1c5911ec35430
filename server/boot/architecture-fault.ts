import { processorOf } from "../model/arch.ts";
import type { HeadFault } from "../model/head-fault.ts";
import type { ImageVersion } from "../model/image.ts";
import type { ClusterNode } from "../model/node.ts";

/** Returns a fault if a machine with this firmware type cannot run the image. An unknown firmware type is no fault. */
export function architectureFault(
  node: ClusterNode,
  image: ImageVersion | undefined,
  firmware: string | undefined,
): HeadFault | undefined {
  const processor = firmware === undefined ? undefined : processorOf(firmware);
  if (image === undefined || processor === undefined || processor === image.architecture) return undefined;
  return {
    stops: "script",
    message: `image ${image.name} is built for ${image.architecture}, but the machine is ${processor} (firmware type ${firmware})`,
    fix: `provision set-node ${node.name} --image IMAGE    (an image for ${processor}; see provision list-images)`,
  };
}
