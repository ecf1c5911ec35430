import type { Family, Labels, Sample } from "../../state/model/metrics.ts";
import { type ImageResponse, outdatedReasons } from "../../state/model/responses/images.ts";

export const imageFamilies: readonly Family<readonly ImageResponse[]>[] = [
  {
    name: "provision_image_packages_timestamp_seconds",
    help: "When all packages of an image version in use were last up to date, in seconds since 1970.",
    samples: (images) =>
      images.flatMap((image): Sample[] =>
        image.packagesAtMs === undefined ? [] : [[Math.floor(image.packagesAtMs / 1000), labelsOf(image)]],
      ),
  },
  {
    name: "provision_image_outdated",
    help: "1 if an image version in use needs an update for this reason: old, behind-base or old-nodejs.",
    samples: (images) =>
      images
        .filter(({ packagesAtMs }) => packagesAtMs !== undefined)
        .flatMap((image) =>
          outdatedReasons.map((reason): Sample => [
            image.outdated?.reasons.includes(reason) === true ? 1 : 0,
            { ...labelsOf(image), reason },
          ]),
        ),
  },
];

function labelsOf({ name, version, architecture }: ImageResponse): Labels {
  return { image: name, version, architecture };
}
