import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { createImageCatalog } from "../../server/nodes/image/versions.ts";
import { labNetwork, tapName } from "../../server/testbed/lab/addresses.ts";
import type { ImageVersion } from "../../server/state/model/image.ts";
import type { NodeResponse } from "../../server/state/model/responses/nodes.ts";
import { type BootLab, bootLab, eventually, expectSuccess, imageStore } from "../support/boot-lab.ts";
import { readFromHead } from "../support/head-socket.ts";
import { readExchanges } from "./nfs-capture.ts";
import { type Trace, traceOf } from "./nfs-trace.ts";
import type { Installation } from "./release.ts";
import { cpuSecondsIn, type Workplace } from "./workplace.ts";

/** The ways to provide a root, and the value of the setting `root` for each. */
const rootSettings = { file: "nfs", directory: "nfs-directory", disk: "disk" } as const;
export type RootName = keyof typeof rootSettings;

/** The cost of one real boot, from power-on until the node was up. */
export type BootCost = { seconds: number; nfsCpuSeconds: number; sentBytes: number; nfsRequests: number };

/** The files from which the storm replays real boots. The traces contain file handles, which are valid only with `handleKey`. */
export type Recordings = {
  file: string;
  directory: string;
  /** The parts of files that the boot from the directory has read, as JSON. */
  directoryReads: string;
  handleKey: string;
};

/** The path of the key that signs file handles, in a head's state directory. */
export const handleKeyFile = "nfs/handle-key";

const node = "n001";
const bootLimitSeconds = 900;

const diskSettings = [
  "disks.local.bus=scsi",
  "disks.local.count=1",
  "filesystems./scratch.on=disk:local",
  "filesystems./scratch.type=ext4",
].flatMap((setting) => ["--setting", setting]);

/** Returns the image that the lab boots. @throws Error unless it has a root file */
export function benchImage(): ImageVersion {
  const image = createImageCatalog(imageStore).find("debian-13");
  if (image?.verity !== undefined) return image;
  throw new Error(`${imageStore} has no debian-13 with a root file; run: provision build-image debian-13`);
}

/** Returns the image's directory in the cache. Recorded file handles contain inode numbers, so each copy of an image has its own. */
export function imageCache({ cache }: Workplace): string {
  const { version, builtAtMs, root } = benchImage();
  const place = join(cache, "boots", `${version}-${builtAtMs}-${statSync(root).ino}`);
  mkdirSync(place, { recursive: true });
  return place;
}

function recordingsOf(workplace: Workplace): Recordings {
  const place = imageCache(workplace);
  return {
    file: join(place, "file"),
    directory: join(place, "directory"),
    directoryReads: join(place, "directory-reads.json"),
    handleKey: join(place, "key"),
  };
}

/** Returns the recordings of a boot from the root file and of one from the directory. It boots a lab node if they are missing. */
export async function recordedBoots(workplace: Workplace): Promise<Recordings> {
  const recordings = recordingsOf(workplace);
  if (Object.values(recordings).every((path) => existsSync(path))) return recordings;
  await withLabNode(workplace, async (labNode) => {
    for (const root of ["file", "directory"] as const) {
      workplace.say(`storm, recording a lab node's boot (${root})`);
      await labNode.boot(root);
    }
  });
  return recordings;
}

/** Runs `use` with a lab of one machine that is switched off, and removes the lab. With `earlier`, that release runs the lab. */
export async function withLabNode(
  workplace: Workplace,
  use: (node: LabNode) => Promise<void>,
  earlier?: Installation,
): Promise<void> {
  benchImage();
  const store = earlier?.store ?? imageStore;
  const cluster = bootLab(`${earlier === undefined ? "bench" : "rival"}-${process.pid}`, earlier?.command);
  try {
    // With less memory than any real node has, the initrd would not copy its programs to the root (reuse-programs.sh).
    const hardware = ["--nodes", "1", "--firmware", "bios", "--disks", "2GB", "--memory", "1024"];
    expectSuccess(await cluster.lab("up", ...hardware, "--image-store", store, "--no-wait"), ["lab up"]);
    expectSuccess(await cluster.provision("power", "off", node), ["power off"]);
    await use(new LabNode(workplace, cluster, store));
  } finally {
    await cluster.lab("down");
  }
}

export class LabNode {
  readonly #workplace: Workplace;
  readonly #cluster: BootLab;
  readonly #store: string;
  /** The traces of this lab's boots. They are saved together, because they must share one key. */
  readonly #traces = new Map<RootName, Trace>();
  #root: RootName = "file";

  constructor(workplace: Workplace, cluster: BootLab, store: string) {
    this.#workplace = workplace;
    this.#cluster = cluster;
    this.#store = store;
  }

  /** Boots the node without a measurement, until the head knows its hardware and, for the root `disk`, the disk has a copy of the root file. */
  async bootFirst(root: RootName): Promise<void> {
    await this.#select(root);
    await this.#powerOn();
    await this.#powerOffAfterReport(
      ({ storage }) => root !== "disk" || storage?.root?.next.state === "stored",
    );
  }

  /** Boots the node with this root, and switches it off again. The root `disk` needs `bootFirst`. */
  async boot(root: RootName): Promise<BootCost> {
    await this.#select(root);
    const capture = join(this.#workplace.scratch("capture"), "nfs.pcap");
    const cost = await this.#capturing(capture, () => this.#measure());
    await this.#powerOffAfterReport();
    const trace = traceOf(readExchanges(readFileSync(capture), 2049), this.#store);
    rmSync(capture);
    if (root !== "disk" && this.#store === imageStore) this.#save(root, trace);
    return { ...cost, nfsRequests: trace.requests };
  }

  async #select(root: RootName): Promise<void> {
    if (root === this.#root) return;
    // Storage setup would slow the boots from NFS.
    const withoutDisk = this.#root === "disk" ? ["--unset", "disks", "--unset", "filesystems"] : [];
    const storage = root === "disk" ? diskSettings : withoutDisk;
    await this.#run("set-node", node, "--setting", `root=${rootSettings[root]}`, ...storage);
    this.#root = root;
  }

  async #measure(): Promise<Omit<BootCost, "nfsRequests">> {
    const before = await this.#counters();
    const startedMs = Date.now();
    await this.#powerOn();
    const after = await this.#counters();
    return {
      seconds: ((await this.#upAtMs()) - startedMs) / 1000,
      nfsCpuSeconds: after.nfsCpuSeconds - before.nfsCpuSeconds,
      sentBytes: after.sentBytes - before.sentBytes,
    };
  }

  async #powerOn(): Promise<void> {
    expectSuccess(await this.#cluster.lab("power", node, "on"), ["lab power on"]);
    await this.#cluster.waitForPhase(node, bootLimitSeconds, "up");
  }

  /** A node is up before its first report. Without that report, the head would send the whole initrd at the next boot. */
  async #powerOffAfterReport(isReady: (state: NodeResponse) => boolean = () => true): Promise<void> {
    const upAtMs = await this.#upAtMs();
    await eventually("the node has reported its hardware and its disk", bootLimitSeconds, async () => {
      const state = await readFromHead<NodeResponse>(this.#cluster.paths.socket, `/api/v1/nodes/${node}`);
      return (
        ((state.lastHeartbeatMs ?? 0) >= upAtMs && Boolean(state.hardware) && isReady(state)) || undefined
      );
    });
    await this.#run("power", "off", node);
  }

  async #upAtMs(): Promise<number> {
    return (await this.#cluster.eventsOf(node)).findLast(({ kind }) => kind === "up")?.atMs ?? Number.NaN;
  }

  async #counters(): Promise<{ nfsCpuSeconds: number; sentBytes: number }> {
    const { namespace } = this.#cluster.paths;
    const { stdout } = await execa("ip", ["-n", namespace, "-json", "-stats", "link", "show", tapName(1, 0)]);
    const [link] = JSON.parse(stdout) as { stats64: { tx: { bytes: number } } }[];
    const nfsCpuSeconds = await cpuSecondsIn(namespace, "ganesha.nfsd");
    return { nfsCpuSeconds, sentBytes: link?.stats64.tx.bytes ?? Number.NaN };
  }

  async #capturing<T>(file: string, during: () => Promise<T>): Promise<T> {
    const words = [
      "tcpdump",
      "-i",
      labNetwork.bridge,
      "-p",
      "-B",
      "131072",
      "-Z",
      "root",
      "-w",
      file,
      "tcp port 2049",
    ];
    const tcpdump = execa("ip", ["netns", "exec", this.#cluster.paths.namespace, ...words], {
      reject: false,
    });
    try {
      await eventually("tcpdump has started", 30, async () => existsSync(file) || undefined);
      return await during();
    } finally {
      tcpdump.kill("SIGINT");
      await tcpdump;
    }
  }

  #save(root: RootName, trace: Trace): void {
    this.#traces.set(root, trace);
    const [file, directory] = [this.#traces.get("file"), this.#traces.get("directory")];
    if (file === undefined || directory === undefined) return;
    const recordings = recordingsOf(this.#workplace);
    writeFileSync(recordings.file, file.bytes);
    writeFileSync(recordings.directory, directory.bytes);
    writeFileSync(recordings.directoryReads, JSON.stringify(directory.reads));
    copyFileSync(join(this.#cluster.paths.headState, handleKeyFile), recordings.handleKey);
  }

  async #run(...words: string[]): Promise<void> {
    expectSuccess(await this.#cluster.provision(...words), words);
  }
}
