import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { nodePlace } from "../../server/nodes/image/adapt/lend.ts";
import { versionFiles } from "../../server/nodes/image/manifest.ts";
import { leftOut } from "../../server/nodes/image/squashfs.ts";
import { cachedImageArchive } from "./image-archive.ts";
import { benchImage, imageCache, recordedBoots, type Recordings } from "./lab-boots.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { type FileRead, withReads } from "./nfs-trace.ts";
import { ours, type Row } from "./report.ts";
import { squashfsReads } from "./squashfs-reads.ts";
import { type Material, prepareWithRoots } from "./storm-material.ts";
import { dnsmasqAndNginx, oursAlone, type Site } from "./storm-sites.ts";
import { measureStorm } from "./storm-steps.ts";
import { network } from "./workplace.ts";

/** The bucket covers a timer that is 3 ms late. The queue holds what all connections may have unsent, so that it drops nothing. */
const tenGigabits = ["tbf", "rate", "10gbit", "burst", "4mb", "limit", "512mb"];

/** Only Provision's agent needs Node, so the rivals neither ship nor read it. */
const agentRuntime = nodePlace.slice(1);

/** Measures the boot storm with the real image on a head with a link of 10 Gb/s, beside the ways in which Warewulf and LTSP boot. */
export async function linkStormSuite(bench: Bench): Promise<Row[]> {
  const { workplace, quick, machines = quick ? 50 : 500, rounds = quick ? 1 : 3 } = bench;
  const { rack } = workplace;
  const name = `${machines} machines at 10 Gb/s`;
  const measurements = new Measurements();
  const qdisc = (verb: string): string[] => ["tc", "qdisc", verb, "dev", network.device, "root"];
  try {
    const recordings = await recordedBoots(workplace);
    const material = await prepareWithRoots(bench, machines, recordings);
    const sites = [
      oursAlone(material, recordings.file),
      await warewulfSite(bench, material),
      ltspSite(bench, material, recordings),
    ];
    await rack.exec(rack.head, [...qdisc("add"), ...tenGigabits]);
    await measureStorm(bench, { name, material, sites, rounds }, measurements);
    await rack.exec(rack.head, qdisc("delete"));
  } catch (error) {
    measurements.fail(ours, error, name);
  }
  return measurements.rows("link-storm");
}

/** Warewulf's default iPXE script loads the kernel, the whole image in place of an initrd, and small overlays. */
async function warewulfSite(bench: Bench, material: Material): Promise<Site> {
  const file = join(imageCache(bench.workplace), "image.cpio.gz");
  bench.workplace.say("storm, the image as one compressed archive");
  await cachedImageArchive(benchImage().root, [...leftOut, agentRuntime], file);
  symlinkSync(file, join(material.directory, "www/image"));
  const name = "the whole image from nginx (as Warewulf)";
  return dnsmasqAndNginx(bench, material, { name, files: ["kernel", "image", "overlay"] });
}

/**
 * LTSP loads the kernel, the whole initrd and a small archive of its own, and mounts a squashfs file from NFS. Its machines here read what
 * the recorded boot from a directory has read. They get Provision's root file, which is smaller and better ordered than LTSP's default.
 */
function ltspSite(bench: Bench, material: Material, recordings: Recordings): Site {
  const { root } = benchImage();
  const reads = (JSON.parse(readFileSync(recordings.directoryReads, "utf8")) as FileRead[])
    .filter(({ path }) => path.startsWith(`${root}/`))
    .map((read) => ({ ...read, path: read.path.slice(root.length + 1) }))
    .filter(({ path }) => ![...leftOut, agentRuntime].some((each) => `${path}/`.startsWith(`${each}/`)));
  const fetched = squashfsReads(
    join(dirname(root), versionFiles.squashfs),
    reads,
    bench.workplace.scratch("squashfs"),
  );
  const trace = join(material.directory, "squashfs-trace");
  writeFileSync(trace, withReads(readFileSync(recordings.file), fetched));
  return dnsmasqAndNginx(bench, material, { name: "a squashfs on NFS (as LTSP)", trace });
}
