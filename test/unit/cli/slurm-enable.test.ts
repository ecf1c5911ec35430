import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { hostArchitecture } from "../../../server/state/model/image-architecture.ts";
import { osRelease, storeImage } from "../../support/images/image-trees.ts";
import { headDirectory } from "./fake-head.ts";
import { provision } from "./in-process.ts";

const other = hostArchitecture === "amd64" ? "arm64" : "amd64";

/** Plans Slurm for one node whose Rocky Linux image exists only for the architecture that the head does not have. */
async function planFor(context: TestContext, name: string): ReturnType<typeof provision> {
  const { directory, config } = headDirectory(context);
  storeImage(join(directory, "images"), { name, architecture: other, files: osRelease.rocky });
  const added = await provision([
    "add-node",
    "n001",
    "--mac",
    "02:00:00:00:00:01",
    "--image",
    name,
    "--config",
    config,
  ]);
  assert.equal(added.status, 0, added.stderr);
  return await provision(["slurm", "enable", "all", "--dry-run", "--root", directory, "--config", config]);
}

it("provision slurm enable needs a range or an option", async (context) => {
  const { directory, config } = headDirectory(context);
  const flags = ["--dry-run", "--root", directory, "--config", config];
  const { status, stderr } = await provision(["slurm", "enable", ...flags]);
  assert.equal(status, 2);
  assert.match(stderr, /give a range of nodes or an option/);
});

describe("provision slurm enable, if no node has the head's architecture", { concurrency: 2 }, () => {
  it("also builds a defined image for the controller", async (context) => {
    const { status, stdout, stderr } = await planFor(context, "rocky-9");
    const packages = "epel-release, munge, slurm, slurm-slurmctld, slurm-slurmd";
    assert.equal(status, 0, stderr);
    assert.deepEqual(stdout.split("\n").slice(0, 3), [
      `would build the image rocky-9 for ${hostArchitecture}`,
      `would rebuild the image rocky-9 (${other}) with ${packages}`,
      `would rebuild the image rocky-9 with ${packages}`,
    ]);
  });

  it("names the command that imports an image without a definition", async (context) => {
    const { status, stderr } = await planFor(context, "imported");
    assert.equal(status, 1);
    assert.ok(
      stderr.includes(`provision import-image imported SOURCE --architecture ${hostArchitecture}`),
      stderr,
    );
  });
});
