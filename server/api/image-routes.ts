import { Router } from "express";
import type { ImageChangeAnswer } from "../model/answers.ts";
import { currentTag } from "../model/image-reference.ts";
import {
  collectImagesSchema,
  promoteImageSchema,
  removeImageSchema,
  rollbackImageSchema,
} from "./api-schemas.ts";
import { checked } from "../http/checked.ts";

/** What the API asks of the image store. */
export type ImageChanges = {
  promote: (reference: string, tag: string, dryRun: boolean) => ImageChangeAnswer;
  rollback: (name: string, tag: string, dryRun: boolean) => ImageChangeAnswer;
  remove: (reference: string, dryRun: boolean) => Promise<ImageChangeAnswer>;
  collect: (name: string | undefined, keep: number, dryRun: boolean) => Promise<ImageChangeAnswer>;
};

/** Untagged versions that stay of each image unless told. */
const defaultKeep = 3;

/** Changes of the image store. */
export function imageRoutes(images: ImageChanges): Router {
  const router = Router();
  router.post("/images/promote", (request, response) => {
    const { reference, tag = currentTag, dryRun = false } = checked(promoteImageSchema, request.body);
    response.json(images.promote(reference, tag, dryRun));
  });
  router.post("/images/rollback", (request, response) => {
    const { name, tag = currentTag, dryRun = false } = checked(rollbackImageSchema, request.body);
    response.json(images.rollback(name, tag, dryRun));
  });
  router.post("/images/collect", async (request, response) => {
    const { name, keep = defaultKeep, dryRun = false } = checked(collectImagesSchema, request.body);
    response.json(await images.collect(name, keep, dryRun));
  });
  router.delete("/images", async (request, response) => {
    const { reference, dryRun = false } = checked(removeImageSchema, request.body);
    response.json(await images.remove(reference, dryRun));
  });
  return router;
}
