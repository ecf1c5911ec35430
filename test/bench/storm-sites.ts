import { once } from "node:events";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runtimePlace } from "../../server/state/model/image-system.ts";
import { leftOut } from "../../server/nodes/image/squashfs.ts";
import type { ImageVersion } from "../../server/state/model/image.ts";
import { imageCache } from "./boot-recordings.ts";
import { dnsmasqOptions, reservations } from "./dhcp-servers.ts";
import type { Head } from "./head.ts";
import { cachedImageArchive } from "./image-archive.ts";
import type { Bench } from "./measuring.ts";
import { startNginx } from "./nginx.ts";
import { ours } from "./report.ts";
import { headPort, type Material } from "./storm-material.ts";
import type { RunningServer } from "./workplace.ts";

const nginxPort = 8081;

/** The rivals neither ship nor read what Provision's root file omits, or Node.js, which only Provision's agent needs. */
export const notInRivalImages: readonly string[] = [...leftOut, runtimePlace.slice(1)];

/** The servers from which machines boot. */
export type Site = {
  name: string;
  port: number;
  /** The name of the list of downloads in the material's directory. It has three for each machine. */
  paths: string;
  /** The file with the NFS requests of one machine. It is absent if the machines read no root. */
  trace?: string | undefined;
  start: () => Promise<RunningServer[]>;
};

/** Leaves only the head's NFS server running, so that the rival has the same server with the same configuration. */
async function startNfsAlone(head: Head): Promise<void> {
  const running = await head.start();
  process.kill(running.pid, "SIGKILL");
  await once(running.alive, "abort");
}

/** `trace` is the file with the NFS requests of one machine, if the machines read a root. */
export function oursAlone({ head }: Material, trace?: string): Site {
  return { name: ours, port: headPort, paths: "files", trace, start: async () => [await head.start()] };
}

/** Warewulf's default iPXE script loads the kernel, the whole image in place of an initrd, and small overlays. */
export async function warewulfSite(bench: Bench, material: Material, image: ImageVersion): Promise<Site> {
  const file = join(imageCache(bench.workplace, image), "image.cpio.gz");
  bench.workplace.say("storm, the image as one compressed archive");
  await cachedImageArchive(image.root, notInRivalImages, file);
  symlinkSync(file, join(material.directory, "www/image"));
  const name = "the whole image from nginx (as Warewulf)";
  return dnsmasqAndNginx(bench, material, { name, files: ["kernel", "image", "overlay"] });
}

/** `files` are the three that each machine downloads from the material's `www`. */
export function dnsmasqAndNginx(
  { workplace, rivals }: Bench,
  { head, directory, nodes }: Material,
  {
    name,
    trace,
    files = ["kernel", "initrd", "overlay"],
  }: Pick<Site, "name" | "trace"> & { files?: readonly [string, string, string] },
): Site {
  const paths = files.join("-");
  writeFileSync(join(directory, paths), files.map((file) => `/${file}\n`.repeat(nodes)).join(""));
  const start = async (): Promise<RunningServer[]> => {
    const dnsmasq = await rivals.get("dnsmasq");
    if (trace !== undefined) await startNfsAlone(head);
    const own = workplace.scratch("dnsmasq");
    const hosts = join(own, "hosts");
    writeFileSync(
      hosts,
      reservations(nodes)
        .map(({ mac, ip }) => `${mac},${ip}\n`)
        .join(""),
    );
    const words = [
      ...dnsmasqOptions(own),
      `--dhcp-hostsfile=${hosts}`,
      "--enable-tftp",
      `--tftp-root=${head.loaderDirectory}`,
      "--tftp-max=5000", // 50 by default
    ];
    const first = workplace.serve([...dnsmasq.command, ...words], { logFile: join(own, "log") });
    try {
      await first.bound("udp", 67);
      return [first, await startNginx(workplace, rivals, { directory, sendfile: true, port: nginxPort })];
    } catch (error) {
      await first.stop(); // it would keep its ports from the head
      throw error;
    }
  };
  return { name, port: nginxPort, paths, trace, start };
}
