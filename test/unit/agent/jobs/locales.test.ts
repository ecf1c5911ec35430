import assert from "node:assert/strict";
import { test } from "node:test";
import { localeDifference } from "../../../../agent/jobs/locales.ts";
import { notCompared } from "../../../../agent/shared/path-comparison.ts";

/** `onNode` returns the node's fingerprint of a path. */
function difference(atHome: string, onNode: (path: string) => string): Promise<string | undefined> {
  return localeDifference({ user: { uid: 1000, gid: 1000, groups: [] }, names: ["en_US.UTF-8"] }, 2, {
    meanings: async (paths: string[]) => paths.map((path) => ({ local: [{ path, fingerprint: atHome }] })),
    fingerprintsOn: async (_: number, paths: string[]) => new Map(paths.map((path) => [path, onNode(path)])),
    differing: async () => [],
  });
}

const olderAgent = (directory: string) => (path: string) =>
  path.startsWith("/proc/") ? "unknown" : path === `/usr/lib/locale/${directory}` ? "directory" : "absent";

test("an older agent gets a job if it has the locale's directory, or if neither machine has the locale", async () => {
  assert.equal(await difference("locale a", olderAgent("en_US.utf8")), undefined);
  assert.equal(await difference("absent", olderAgent("C.utf8")), undefined);
  assert.equal(
    await difference("locale a", olderAgent("C.utf8")),
    "the locale en_US.UTF-8 cannot be compared",
  );
});

test("an agent that compares no files still gets jobs", async () => {
  assert.equal(await difference("locale a", () => notCompared), undefined);
});
