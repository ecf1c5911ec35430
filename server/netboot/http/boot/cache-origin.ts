import type { IncomingMessage, ServerResponse } from "node:http";
import { rootImageFile } from "../../boot/boot-urls.ts";
import { AppError } from "../../../base/lib/errors.ts";
import type { Clock } from "../../../base/lib/clock.ts";
import type { ImageCatalog } from "../../../state/model/image.ts";
import { cacheCheckPath, cacheDirectoryOf } from "../../../state/model/rack-cache.ts";
import { clientAddress } from "../client-address.ts";
import { sendFile, sendText } from "./boot-response.ts";
import type { FileCache } from "./file-cache.ts";
import type { Transfers } from "./transfers.ts";

export type CacheOriginDeps = {
  caches: { token: string; isCache: (address: string) => boolean };
  catalog: Pick<ImageCatalog, "find">;
  initrds: { pathById: (id: string) => string | undefined };
  files: FileCache;
  transfers: Transfers;
  clock: Clock;
};

const imagePath = /^(?<directory>\/images\/(?<name>[^/]+)\/(?<version>[^/]+)\/[^/]+)\/(?<file>[^/]+)$/;

/** Serves a rack cache's request below `/images/`. It belongs to no boot, so it records no event and takes no download slot. */
export async function sendToCache(
  { caches, catalog, initrds, files, transfers, clock }: CacheOriginDeps,
  request: IncomingMessage,
  response: ServerResponse,
  path: string,
): Promise<void> {
  const address = clientAddress(request);
  if (!caches.isCache(address)) throw new AppError("forbidden", `${address} is not the cache of any network`);
  if (path === cacheCheckPath) {
    sendText(response, 200, caches.token);
    return;
  }
  const { directory, name, version, file = "" } = imagePath.exec(path)?.groups ?? {};
  const image = directory === undefined ? undefined : catalog.find(`${name}@${version}`);
  const small = image && file === "initrd" ? directory?.slice(cacheDirectoryOf(image).length) : undefined;
  const stored = new Map([
    ["kernel", image?.kernel],
    ["initrd", small ? initrds.pathById(small) : image?.initrd],
    [rootImageFile, image?.squashfs],
  ]).get(file);
  if (image === undefined || stored === undefined || cacheDirectoryOf(image, small) !== directory)
    throw new AppError("not-found", `${path} not found`);
  const opened = await files.open(stored);
  // nginx refuses to join slices with different ETags. The usual ETag contains the inode, which changes when the store is copied.
  const etag = `"${image.builtAtMs}-${opened.sizeBytes}"`;
  sendFile(request, response, opened, { transfers, nowMs: clock.nowMs(), etag, onSent: () => undefined });
}
