import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { imageStore } from "../../support/lab/boot-lab.ts";
import { nodeAddress } from "../../support/installation/head-vm.ts";
import { buildPackages, publicDirectory } from "../../support/installation/installed.ts";
import { createRack, type Rack } from "../../support/network/netns.ts";
import { timeLimit } from "../../support/general/time-limit.ts";
import { bootNode, nodeIsUp, startTree, type TreeMachine } from "../../support/installation/tree-machine.ts";

/** The head's OCI image, unpacked by umoci and started as a container engine would. Each test continues from the one before. */
const directory = publicDirectory();
const limit = timeLimit(1800);
const key = join(directory, "key");
let archive: string;
let image: { Entrypoint: string[]; Env: string[]; Volumes: Record<string, unknown> };
let rack: Rack;
let head: TreeMachine;
let containers = 0;

/** Starts a new container: an empty writable layer over the image, and the same volumes each time. */
function startContainer(
  args: readonly string[],
  { volumes = true, prefix = [] as string[] } = {},
): TreeMachine {
  containers += 1;
  const root = join(directory, `container-${containers}`);
  for (const each of [root, `${root}.upper`, `${root}.work`]) mkdirSync(each);
  const mounts = [
    `mount -t overlay none -o lowerdir=${directory}/bundle/rootfs,upperdir=${root}.upper,workdir=${root}.work ${root}`,
    ...Object.keys(volumes ? image.Volumes : {}).map(
      (path) =>
        `mkdir -p ${directory}/volumes${path}; mount --bind ${directory}/volumes${path} ${root}${path}`,
    ),
  ];
  return startTree(rack, root, {
    argv: [...prefix, ...image.Entrypoint, ...args],
    env: image.Env,
    mounts: mounts.join("\n"),
  });
}

async function onNode(script: string): Promise<string> {
  const options = ["BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null"].flatMap(
    (each) => ["-o", each],
  );
  const ssh = ["ssh", "-F", "/dev/null", "-i", key, ...options, `root@${nodeAddress}`, `set -e; ${script}`];
  return (await rack.exec(rack.head, ssh, timeLimit(600))).stdout;
}

before(async () => {
  [archive = ""] = await buildPackages(
    directory,
    "--format",
    "oci",
    "--version",
    "1.0~rc1",
    "--node-image",
    imageStore,
  );
  mkdirSync(join(directory, "layout"));
  await execa("tar", ["--extract", "--file", archive, "--directory", "layout"], { cwd: directory });
  await execa("umoci", ["unpack", "--image", "layout:localhost/provision:1.0-rc1", "bundle"], {
    cwd: directory,
  });
  const { stdout } = await execa("skopeo", ["inspect", "--config", "oci:layout"], { cwd: directory });
  image = (JSON.parse(stdout) as { config: typeof image }).config;
  await execa("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", key]);
  rack = await createRack({ clients: [] });
}, limit);

after(async () => {
  await rack?.dispose();
  rmSync(directory, { recursive: true, force: true });
});

test("the archive is also in the format of docker load", limit, async () => {
  const { stdout } = await execa("skopeo", ["inspect", "--config", `docker-archive:${archive}`]);
  assert.deepEqual((JSON.parse(stdout) as { config: unknown }).config, image);
});

test("the entry point runs commands, and says what a head lacks", limit, async () => {
  const outcome = async (container: TreeMachine): Promise<string> =>
    `${await container.exited} ${container.output()}`;
  assert.equal(await outcome(startContainer(["provision", "--version"])), "0 1.0~rc1\n");
  assert.match(await outcome(startContainer([])), /^2 .*no configuration yet\ntry: .*--interface/);
  assert.match(await outcome(startContainer([], { volumes: false })), /^2 .*is not a volume/);
  const prefix = ["setpriv", "--bounding-set=-sys_admin"];
  assert.match(await outcome(startContainer([], { prefix })), /^2 .*\ntry: .*--privileged/);
});

const initFlags = (): string[] => [
  "--interface",
  "br0",
  "--pool",
  "10.77.0.200-10.77.0.250",
  "--authorized-key",
  readFileSync(`${key}.pub`, "utf8").trim(),
];

test("the first start configures a head that boots a node", limit, async (t) => {
  head = startContainer(initFlags());
  await head.waitFor("test -S /run/provision/agent.sock; provision status");
  await bootNode(rack, head, directory);
  t.diagnostic(await head.run("provision doctor"));
});

test("a new container keeps the cluster, and the node keeps running", limit, async () => {
  const read =
    "echo 3 >/proc/sys/vm/drop_caches; cat /proc/sys/kernel/random/boot_id /shared/file; sha256sum /usr/bin/tar";
  const state = "provision export; provision list-images --json | grep '\"version\"'";
  const [onNodeBefore, stateBefore] = [
    await onNode(`echo kept >/shared/file; ${read}`),
    await head.run(state),
  ];
  head.signal("SIGTERM");
  assert.equal(await head.exited, 0, head.output());
  // The entry point then takes the node image for a new one, as after an upgrade.
  rmSync(join(directory, "volumes/etc/provision/.node-image"));
  head = startContainer(initFlags());
  await head.waitFor(`test -S /run/provision/agent.sock; ${nodeIsUp}`);
  assert.match(head.output(), /is already in the image store/);
  assert.equal(await head.run(state), stateBefore);
  assert.equal(await onNode(read), onNodeBefore);
  assert.equal(await head.run("cat /srv/provision/shared/file"), "kept");
});
