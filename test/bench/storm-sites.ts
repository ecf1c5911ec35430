import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { dnsmasqOptions, reservations } from "./dhcp-servers.ts";
import type { Head } from "./head.ts";
import type { Bench } from "./measuring.ts";
import { startNginx } from "./nginx.ts";
import { ours } from "./report.ts";
import { headPort, type Material } from "./storm-material.ts";
import type { RunningServer } from "./workplace.ts";

const nginxPort = 8081;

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
