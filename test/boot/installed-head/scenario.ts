import { after, before, test } from "node:test";
import type { DebianRelease } from "../../../server/features/test-beds/vagrant/base-root.ts";
import { timeLimit } from "../../support/general/time-limit.ts";
import type { PrivateStore } from "../../support/images/private-store.ts";
import type { TutorialHead } from "../../support/installation/tutorial-head.ts";
import { events, removal } from "./events.ts";
import { type Scene, sceneImages, startMachine, startScene, type Steps } from "./scene.ts";

/**
 * Declares the life of an installed head, from the previous release to `apt purge`. Its node writes and verifies a file throughout.
 * Each test continues from the one before, and `further` runs before the package is removed.
 */
export function testInstalledHead(release: DebianRelease, further: Steps = {}): void {
  const limit = timeLimit(2400);
  let images: PrivateStore | undefined;
  let head: TutorialHead | undefined;
  let scene: Scene;

  before(async () => {
    const prepared = await sceneImages();
    images = prepared.images;
    head = await startMachine(release, images);
    scene = await startScene(head, prepared.versions);
  }, limit);

  after(async () => {
    await head?.vm.stop();
    images?.remove();
  });

  for (const [title, step] of Object.entries({ ...events, ...further })) {
    test(title, limit, async () => {
      await step(scene);
      await scene.work.check();
    });
  }
  for (const [title, step] of Object.entries(removal)) test(title, limit, () => step(scene));
}
