import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { dnsmasqOptions, reservations } from "./dhcp-servers.ts";
import { versionFiles } from "../../server/nodes/image/manifest.ts";
import { imageStore } from "../support/boot-lab.ts";
import { firstNodeMac, type Head, prepareHead } from "./head.ts";
import { writeImage } from "./image.ts";
import { makeNodesKnown } from "./known-nodes.ts";
import { benchImage, handleKeyFile, recordedBoots, type Recordings } from "./lab-boots.ts";
import { loadDhcp, loadHttp, loadNfs, loadTftp } from "./loads.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { startNginx } from "./nginx.ts";
import { simulatedStorms } from "./simulated-storm.ts";
import { ours, type Row } from "./report.ts";
import { network, type RunningServer, type Workplace } from "./workplace.ts";

const headPort = 8080;
const nginxPort = 8081;
const loader = "loader.efi";
/** As Debian's snponly.efi, and a small kernel and initrd, so that a thousand machines' files pass in seconds. */
const sizes = { loaderKiB: 256, kernelMiB: 1, initrdMiB: 3 };
/** The longest time for one step of all machines. */
const patienceSeconds = 600;

/** The servers from which machines boot. `root` is the form of the root that they offer over NFS. */
type Site = { name: string; port: number; root: "file" | "directory"; start: () => Promise<RunningServer[]> };
/** `recordings` is absent in the storm without roots. */
type Material = { head: Head; directory: string; nodes: number; recordings?: Recordings };

const unqueued = { boot: { concurrent: 100_000 } };

/** Boots all machines at once, step by step: an address, the loader, the script, the kernel with initrd and overlay, and the root. */
export async function stormSuite(bench: Bench): Promise<Row[]> {
  const { quick, machines, rounds = 1 } = bench;
  const measurements = new Measurements();
  try {
    await storm(bench, await prepareWithRoots(bench, machines ?? (quick ? 50 : 500)), rounds, measurements);
  } catch (error) {
    measurements.fail(ours, error, "machines with their roots");
  }
  if (machines === undefined) {
    const material = await prepareSmall(bench, quick ? 200 : 1000);
    await storm(bench, material, quick ? 2 : 3, measurements);
    await simulatedStorms(bench, material, measurements);
  }
  return measurements.rows("storm");
}

async function storm(
  bench: Bench,
  material: Material,
  rounds: number,
  measurements: Measurements,
): Promise<void> {
  for (let round = 1; round <= rounds; round += 1) {
    for (const site of [oursAlone(material), dnsmasqAndNginx(bench, material)]) {
      bench.workplace.say(`storm, ${nameOf(material)}, round ${round} of ${rounds}: ${site.name}`);
      try {
        await walk(bench, material, site, measurements);
      } catch (error) {
        measurements.fail(site.name, error, nameOf(material));
      }
    }
  }
}

function nameOf({ nodes, recordings }: Material): string {
  return `${nodes} machines${recordings === undefined ? "" : " with their roots"}`;
}

/** Prepares a head with a small kernel and initrd, and no root. */
async function prepareSmall({ workplace }: Bench, nodes: number): Promise<Material> {
  const head = await prepareHead(workplace, nodes, unqueued);
  const initrd = writeImage(head.imageStore, {
    kernel: randomBytes(sizes.kernelMiB << 20),
    initrd: randomBytes(sizes.initrdMiB << 20),
  });
  return await prepare(workplace, head, nodes, {
    kernel: join(dirname(initrd), versionFiles.kernel),
    initrd,
  });
}

/** Prepares a head with the real image and known nodes, whose NFS server accepts the file handles of the recorded boots. */
async function prepareWithRoots({ workplace }: Bench, nodes: number): Promise<Material> {
  const recordings = await recordedBoots(workplace);
  const head = await prepareHead(workplace, nodes, { ...unqueued, imageStore }, async (state) => {
    cpSync(recordings.handleKey, join(state, handleKeyFile));
    makeNodesKnown(state);
  });
  return { ...(await prepare(workplace, head, nodes, benchImage())), recordings };
}

async function prepare(
  workplace: Workplace,
  head: Head,
  nodes: number,
  image: { kernel: string; initrd: string },
): Promise<Material> {
  writeFileSync(join(head.loaderDirectory, loader), randomBytes(sizes.loaderKiB << 10));
  const directory = workplace.scratch("storm");
  const material = { head, directory, nodes };
  // Once, for the rivals' copies: scripts under their own paths, one kernel, initrd and overlay for all.
  const running = await head.start();
  try {
    await learnPaths(workplace, material);
  } finally {
    await running.stop();
  }
  for (const file of ["kernel", "initrd"] as const) cpSync(image[file], join(directory, "www", file));
  const copies = ["/kernel", "/initrd", "/overlay"].map((path) => `${path}\n`.repeat(nodes));
  writeFileSync(join(directory, "copies"), copies.join(""));
  return material;
}

/** Leaves only the head's NFS server running, so that the rival has the same server with the same configuration. */
async function startNfsAlone(head: Head): Promise<void> {
  const running = await head.start();
  process.kill(running.pid, "SIGKILL");
  await once(running.alive, "abort");
}

function oursAlone({ head }: Material): Site {
  return { name: ours, port: headPort, root: "file", start: async () => [await head.start()] };
}

function dnsmasqAndNginx(
  { workplace, rivals }: Bench,
  { head, directory, nodes, recordings }: Material,
): Site {
  const start = async (): Promise<RunningServer[]> => {
    const dnsmasq = await rivals.get("dnsmasq");
    if (recordings !== undefined) await startNfsAlone(head);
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
  const name = recordings === undefined ? "dnsmasq and nginx" : "dnsmasq, nginx and a directory root";
  return { name, port: nginxPort, root: "directory", start };
}

async function walk(bench: Bench, material: Material, site: Site, measurements: Measurements): Promise<void> {
  const { workplace } = bench;
  const { head, directory, nodes } = material;
  const servers = await site.start();
  const [server] = servers;
  if (server === undefined) return;
  const name = nameOf(material);
  const took = (step: string, seconds: number): void =>
    measurements.add(`${name}, ${step}`, site.name, "s", seconds);
  try {
    await warmUp(bench, material, site, server);
    const addresses = await all("addresses", server, () => loadDhcpOnce(bench, server, nodes));
    took("addresses", addresses.seconds);
    const tftp = {
      name: loader,
      file: join(head.loaderDirectory, loader),
      clients: nodes,
      seconds: 0,
      window: 1,
    };
    const loaders = await all("loaders", server, () =>
      loadTftp(workplace, server, bench.loads, { ...tftp, deadlineSeconds: patienceSeconds }),
    );
    if (loaders.failed > 0) throw new Error(`${loaders.failed} machines got no loader`);
    took("loaders", loaders.seconds);
    const fetchAll = (paths: string, count: number) =>
      all(paths, server, () =>
        loadHttp(workplace, server, bench.loads, {
          port: site.port,
          paths: join(directory, paths),
          connections: nodes,
          seconds: patienceSeconds,
          most: count,
        }),
      );
    const scripts = await fetchAll("scripts", nodes);
    took("scripts", scripts.seconds);
    // The load does not read scripts: the boots whose files it fetches are begun here, between the steps.
    if (site.name === ours) await learnPaths(workplace, material);
    const files = await fetchAll(site.name === ours ? "files" : "copies", 3 * nodes);
    took("kernel, initrd, overlay", files.seconds);
    measurements.add(
      `${name}, kernel, initrd, overlay, a machine`,
      site.name,
      "MB",
      files.bytes / nodes / 1e6,
    );
    const steps: { seconds: number; cpuSeconds: number }[] = [addresses, loaders, scripts, files];
    const trace = material.recordings?.[site.root];
    if (trace !== undefined) {
      const roots = await all("roots", server, () =>
        loadNfs(workplace, server, bench.loads, { trace, clients: nodes }),
      );
      took("roots", roots.seconds);
      const each = (value: number): number => value / nodes;
      measurements.add(`${name}, roots, a machine`, site.name, "ms CPU", each(1000 * roots.cpuSeconds));
      measurements.add(`${name}, roots, a machine`, site.name, "requests", each(roots.requests));
      measurements.add(`${name}, roots, a machine`, site.name, "MB", each(roots.bytes / 1e6));
      // Near 100 %, the load generator limits the result instead of the server.
      measurements.add(
        `${name}, roots, the load generator`,
        site.name,
        "% of a core",
        (100 * roots.loadCpuSeconds) / roots.seconds,
      );
      steps.push(roots);
    }
    const sum = (of: (step: { seconds: number; cpuSeconds: number }) => number): number =>
      steps.reduce((total, step) => total + of(step), 0);
    took(
      "all steps",
      sum(({ seconds }) => seconds),
    );
    const cpu = (1000 * sum(({ cpuSeconds }) => cpuSeconds)) / nodes;
    measurements.add(`${name}, all steps, a machine`, site.name, "ms CPU", cpu);
  } finally {
    for (const each of servers) await each.stop();
  }
}

/** Not timed, by some of the machines: V8 compiles what runs often. */
async function warmUp(bench: Bench, material: Material, site: Site, server: RunningServer): Promise<void> {
  const { workplace, loads } = bench;
  const { head, directory, nodes } = material;
  const some = { clients: Math.ceil(nodes / 5), seconds: 0.7 };
  await loadDhcp(workplace, server, loads, { ...some, mode: "closed", pace: 32, firstMac: firstNodeMac });
  const file = { name: loader, file: join(head.loaderDirectory, loader), window: 1 };
  await loadTftp(workplace, server, loads, { ...file, ...some, deadlineSeconds: patienceSeconds });
  const scripts = { port: site.port, paths: join(directory, "scripts"), connections: 100, seconds: 0.7 };
  await loadHttp(workplace, server, loads, scripts);
}

/** One step of all machines, with the CPU it cost the servers. */
async function all<T>(
  step: string,
  server: RunningServer,
  run: () => Promise<T>,
): Promise<T & { cpuSeconds: number }> {
  try {
    const before = await server.cpuSeconds();
    const result = await run();
    return { ...result, cpuSeconds: (await server.cpuSeconds()) - before };
  } catch (error) {
    throw new Error(`${step}: ${error instanceof Error ? error.message : String(error)}`, { cause: error });
  }
}

async function loadDhcpOnce({ workplace, loads }: Bench, server: RunningServer, nodes: number) {
  const load = { mode: "closed", pace: 128, seconds: patienceSeconds, firstMac: firstNodeMac } as const;
  const result = await loadDhcp(workplace, server, loads, { ...load, clients: nodes, most: nodes });
  if (result.finished < nodes) throw new Error(`${nodes - result.finished} machines got no address`);
  return { seconds: result.wholeSeconds };
}

/** Begins a boot for every node, and lists what its script names in the order of the steps. */
async function learnPaths({ rack }: Workplace, { directory, nodes }: Material): Promise<void> {
  const driver = join(import.meta.dirname, "boot-paths-driver.ts");
  const words = [`http://${network.head}:${headPort}`, String(nodes), directory];
  await rack.exec(rack.client("load"), [process.execPath, driver, ...words]);
  const lists = ["kernels", "initrds", "overlays"].map((name) => readFileSync(join(directory, name), "utf8"));
  writeFileSync(join(directory, "files"), lists.join(""));
}
