import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { noAccounts } from "../../../common/accounts.ts";
import { configDigest, renderConfig } from "../../../server/features/http-services/haproxy-config.ts";
import { haproxyProgram, workerAccount } from "../../../server/features/http-services/haproxy-process.ts";
import { LoadLink } from "../../../server/workload/local-agent/load-link.ts";
import { RuntimeApi } from "../../../server/features/http-services/runtime-api.ts";
import { HeadAgent } from "../../../server/workload/local-agent/head-agent.ts";
import { systemClock } from "../../../server/base/lib/clock.ts";
import type { Ipv4 } from "../../../server/base/lib/ipv4.ts";
import { silentLog as log } from "../../../server/base/lib/log.ts";
import { hostArchitecture } from "../../../server/state/model/image-architecture.ts";
import { trackClients } from "../../../server/netboot/nfs/clients.ts";
import { exportsOf } from "../../../server/netboot/nfs/exports.ts";
import { ganeshaBackend } from "../../../server/netboot/nfs/ganesha.ts";
import { createProbe } from "../../../server/netboot/nfs/probe.ts";
import { nfsProgram } from "../../../server/netboot/nfs/program.ts";
import { bundlePrograms } from "../../../server/state/host/agent-bundle.ts";
import { launchChronyd, requireChronyd } from "../../../server/nodes/time/chronyd.ts";
import { chronyProgram } from "../../../server/network-services/ntp/chrony.ts";
import type { Program } from "../../../server/base/os/program.ts";
import { machine, Supervisor } from "../../../server/base/os/supervisor.ts";
import { pause } from "../../../server/base/os/timers.ts";
import { slurmdbdProgram } from "../../../server/features/slurm/accounting/slurmdbd.ts";
import { slurmRunner } from "../../../server/features/slurm/client.ts";
import { controllerProgram, writeAccounts } from "../../../server/features/slurm/controller.ts";
import { QueueRepair } from "../../../server/features/slurm/queue-repair.ts";
import { slurmLayout } from "../../../server/features/slurm/layout.ts";
import { slurmConf } from "../../../server/features/slurm/slurm-conf.ts";
import { Registry } from "../../../server/nodes/trust/registry.ts";
import { cachedNativeProgram } from "../jobs/cached-compiler.ts";
import { FakeNodes } from "../nfs/nfs-nodes.ts";
import { slurmStandIn } from "../slurm/slurm-stand-in.ts";
import type { DriverSettings } from "./supervisor-contract.ts";

// A head that only supervises one program, for supervisor-contract.ts. It prints each new status as a line of JSON, and stops
// the program when its standard input closes. With `isBroken`, it gives the program a configuration that cannot work.
const {
  name,
  address: text,
  directory,
  isBroken,
  slurmRoot,
} = JSON.parse(process.argv[2] ?? "") as DriverSettings;
const address = text as Ipv4;
const foreignAddress = "192.0.2.1" as Ipv4;
const searchPath = process.env["PATH"] ?? "";
const timeoutMs = 2000;
const mungeKey = Buffer.alloc(128, "key").toString("base64");
const config = {
  address,
  networks: [{ subnet: { base: "10.77.9.0" as Ipv4, bits: 24 } }],
  file: join(directory, "provision.yaml"),
  socket: join(directory, "run/api.sock"),
  imageStore: join(directory, "images"),
  sharedDirectory: join(directory, "shared"),
  stateDirectory: directory,
  exports: [],
  nfs: { backend: "ganesha", clients: "nodes" },
  boot: { natAddresses: [] },
  ports: { dhcp: 67, bootServer: 4011, tftp: 69, http: 8080, nfs: 2049 },
} as const;

/** Runs a declaration with shorter waits, so that a hang is found in seconds. */
async function supervise<Configuration>(
  program: Program<Configuration>,
  configuration: Configuration,
): Promise<void> {
  const limits = { ...program.limits, ...(program.checkHealth && { hangMs: 0, stopMs: timeoutMs }) };
  const hurried = {
    ...machine,
    pause: (ms: number, signal: AbortSignal) => pause(Math.min(ms, 500), signal),
  };
  const supervisor = new Supervisor({ ...program, limits }, log, hurried);
  let printed = "";
  const timer = setInterval(() => {
    const line = `${JSON.stringify(supervisor.status())}\n`;
    if (line !== printed) process.stdout.write((printed = line));
  }, 25);
  supervisor.apply(configuration).catch(() => undefined);
  await once(process.stdin.resume(), "end");
  await supervisor.stop();
  clearInterval(timer);
}

const declarations: Record<DriverSettings["name"], () => Promise<void>> = {
  nfs: () => {
    const exports = exportsOf({ ...config, address: isBroken ? foreignAddress : address });
    const paths = exports.directories.map(({ path }) => path);
    for (const path of paths) mkdirSync(path, { recursive: true });
    const state = join(directory, "nfs");
    const clients = trackClients(config, new FakeNodes());
    const backend = ganeshaBackend({ program: "ganesha.nfsd", exports, clients, directory: state, env: {} });
    const probe = createProbe({ ...exports, timeoutMs });
    return supervise(nfsProgram({ backend, probe, directory: state, searchPath }), undefined);
  },
  haproxy: () => {
    const state = join(directory, "frontend");
    mkdirSync(state, { recursive: true });
    const endpoint = { address: isBroken ? foreignAddress : address, port: 80 };
    const listeners = [{ name: "web", port: 8080, endpoint }];
    return supervise(haproxyProgram(state, new RuntimeApi(state, timeoutMs), searchPath), {
      digest: configDigest(listeners, workerAccount()),
      render: () => renderConfig(listeners, () => [], workerAccount()),
    });
  },
  chronyd: () =>
    supervise(
      chronyProgram({ address, clients: [isBroken ? "10.77.9.0/x" : "10.77.9.0/24"] }, (args) =>
        launchChronyd(requireChronyd(searchPath, []), args, searchPath),
      ),
      undefined,
    ),
  slurm: () => {
    const layout = slurmLayout(config);
    const image = {
      root: slurmRoot ?? slurmStandIn(join(directory, "image")),
      architecture: hostArchitecture,
      description: "slurmctld",
    };
    const head = { name: "pc1", address };
    const node = {
      name: "n1",
      ip: "10.77.9.2",
      address: "10.77.9.2",
      groups: [],
      hardware: undefined,
      parameters: [],
    };
    const conf = slurmConf({ head, nodes: [node], site: isBroken ? "NoSuchKey=1" : "" });
    const pingStandIn = async (): Promise<string> => {
      await using socket = connect(6817, address);
      await once(socket, "connect");
      return "";
    };
    const run = slurmRoot === undefined ? pingStandIn : slurmRunner(layout, new AbortController().signal);
    writeAccounts(layout, image.root, noAccounts);
    const input = { image, conf, site: { conf: "", files: [] }, head, mungeKey };
    return supervise(
      controllerProgram({
        layout,
        hosts: () => [node],
        run,
        repair: new QueueRepair(layout, log),
        onStart: () => undefined,
        searchPath,
        log,
      }),
      input,
    );
  },
  slurmdbd: () => {
    const layout = slurmLayout(config);
    const root = slurmStandIn(join(directory, "image"));
    writeAccounts(layout, root, noAccounts);
    mkdirSync(layout.accounting.sockets, { recursive: true });
    const input = { root, mungeKey, site: isBroken ? "NoSuchKey=1" : "" };
    return supervise(slurmdbdProgram({ layout, address, searchPath, log }), input);
  },
  agent: async () => {
    const registry = new Registry({
      store: {
        authority: async (make) => make(),
        keys: async () => undefined,
        saveKeys: async () => undefined,
        bindings: async () => [],
        saveBinding: async () => undefined,
        newestBoot: async () => 0,
        saveNewestBoot: async () => undefined,
      },
      nodes: () => [],
      jobRules: () => assert.fail("there are no nodes"),
      inputs: () => [],
      groupsOf: () => [],
      head: { name: "pc1", address },
      users: { uidMin: 1000, uidMax: 60_000 },
      rootJobs: false,
    });
    await registry.load();
    const built = {
      ...(await bundlePrograms()),
      native: await cachedNativeProgram(join(directory, "native")),
    };
    const damaged = { ...built, head: built.head.subarray(0, 1000) };
    const programs = async () => (isBroken ? damaged : built);
    const loadLink = new LoadLink();
    const deps = { config, registry, name: "pc1", programs, loadLink, searchPath, clock: systemClock, log };
    const answerJobRequest = async () => ({ resend: [], found: [] });
    const agent = new HeadAgent({ ...deps, answerJobRequest, exports: [], endsWithHead: false });
    await supervise(agent.program, undefined);
  },
};

await declarations[name]();
