import { mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { execa } from "execa";
import { createImageCatalog } from "../../server/nodes/image/versions.ts";
import { command, imageStore } from "../support/lab/boot-lab.ts";
import { cachedImageArchive } from "./image-archive.ts";
import { benchImage } from "./lab-boots.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";

const rival = "chroot, cpio and pigz";

/** The image has these packages, and each round adds one of about 2 MB. */
const installed = ["redis-server", "postfix", "htop", "rsync"];
const additions = ["nano", "gawk", "strace"];

/** The command of Warewulf's manual for a node image, with the mounts that `wwctl image exec` provides. */
const inChroot = `mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; cp /etc/resolv.conf /etc/hosts "$0/etc"
  printf '#!/bin/sh\\nexit 101\\n' >"$0/usr/sbin/policy-rc.d"; chmod 755 "$0/usr/sbin/policy-rc.d"
  DEBIAN_FRONTEND=noninteractive chroot "$0" sh -ec 'apt-get update; apt-get install --yes --no-install-recommends "$@"; apt-get clean' sh "$@"`;

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs) / 1000;
}

/** Measures a small change of an image beside Warewulf's way, and the disk space of that and of an update that changes nothing. */
export async function imageSuite({
  workplace,
  rivals,
  quick,
  rounds = quick ? 1 : 3,
}: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const place = mkdtempSync(join(dirname(imageStore), "bench-images-"));
  const [store, chroot] = [join(place, "store"), join(place, "chroot")];
  const build = (...words: string[]) => execa(command, ["build-image", ...words, "--image-store", store]);
  const install = (...names: string[]) =>
    execa("unshare", ["--mount", "--pid", "--fork", "sh", "-ec", inChroot, chroot, ...names]);
  const storedMB = async (directory = store): Promise<number> =>
    Number.parseInt((await execa("du", ["--summarize", "--block-size=1", directory])).stdout) / 1e6;
  try {
    const { root, version } = benchImage();
    const pigz = join((await rivals.get("pigz")).root, "usr/bin/pigz");
    mkdirSync(join(store, "debian-13"), { recursive: true });
    await execa("cp", ["-a", dirname(root), join(store, "debian-13")]);
    symlinkSync(version, join(store, "debian-13/current"));
    await execa("cp", ["-a", root, chroot]);
    workplace.say("image, a first build that is not measured");
    await build("work", "--package", installed.join());
    await install(...installed);
    for (const name of additions.slice(0, rounds)) {
      workplace.say(`image, adding ${name}`);
      const before = await storedMB();
      measurements.add("add a package", ours, "s", await secondsOf(() => build("work", "--package", name)));
      const rootFileMB = statSync(createImageCatalog(store).find("work").squashfs).size / 1e6;
      const space = "add a package, disk space besides the root file";
      measurements.addWithGoal(space, "MB", (await storedMB()) - before - rootFileMB, 100);
      const seconds = await secondsOf(async () => {
        await install(name);
        await cachedImageArchive(chroot, ["var/lib/apt/lists"], join(place, `${name}.img.gz`), pigz);
      });
      measurements.add("add a package", rival, "s", seconds);
    }
    if (quick) return measurements.rows("image");
    workplace.say("image, two updates, of which the first can bring newer packages");
    await build("work", "--update");
    const sizes = async (): Promise<number[]> => [await storedMB(join(store, "debian-13")), await storedMB()];
    const before = await sizes();
    await build("work", "--update");
    for (const [index, size] of (await sizes()).entries()) {
      const name = `update without a change, disk space of ${index === 0 ? "debian-13" : "a derived image and its base"}`;
      measurements.addWithGoal(name, "MB", size - before[index], 10);
    }
  } catch (error) {
    measurements.fail(ours, error);
  } finally {
    rmSync(place, { recursive: true, force: true });
  }
  return measurements.rows("image");
}
