import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Ipv4, ipv4FromNumber, ipv4ToNumber } from "../../server/base/lib/ipv4.ts";
import { prepareHead } from "./head.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";
import { network, type RunningServer } from "./workplace.ts";

type Host = { name: string; ip: string };

const nodes = 10_000;

/** Each case has one line of dnsperf's input for each node. */
const cases: Readonly<Record<string, (host: Host) => string>> = {
  A: ({ name }) => `${name}.cluster.lan A`,
  PTR: ({ ip }) => `${ip.split(".").toReversed().join(".")}.in-addr.arpa PTR`,
  NXDOMAIN: ({ name }) => `x${name}.cluster.lan A`,
};

/** Local answers for an inventory, beside dnsmasq with the same names in a hosts file. */
export async function dnsSuite(bench: Bench): Promise<Row[]> {
  const { workplace, rivals, quick } = bench;
  const measurements = new Measurements();
  const directory = workplace.scratch("dns");
  const write = (name: string, lines: readonly string[]): string => {
    writeFileSync(join(directory, name), `${lines.join("\n")}\n`);
    return join(directory, name);
  };
  const hosts = Array.from({ length: nodes }, (_, at) => ({
    name: `n${String(at + 1).padStart(6, "0")}`,
    ip: ipv4FromNumber(ipv4ToNumber(network.firstNode as Ipv4) + at),
  }));
  const hostsFile = write(
    "hosts",
    hosts.map(({ name, ip }) => `${ip} ${name}.cluster.lan`),
  );
  const head = await prepareHead(workplace, nodes, {
    nfsBackend: "none",
    networkServices: { dns: true, dnsForwarders: [] },
  });
  const servers = { [ours]: head.start, dnsmasq: () => startDnsmasq(bench, hostsFile) };
  const { command: dnsperf } = await rivals.get("dnsperf");
  const [rounds, seconds] = quick ? [2, 2] : [5, 3];

  for (let round = 1; round <= rounds; round += 1) {
    workplace.say(`dns, round ${round} of ${rounds}`);
    for (const [server, start] of Object.entries(servers)) {
      let running: RunningServer | undefined;
      try {
        const started = (running = await start());
        for (const [type, line] of Object.entries(cases)) {
          const input = write(type, hosts.map(line));
          const load = (duration: number, pending: number): Promise<string> =>
            workplace.load(
              [...dnsperf, "-s", network.head, "-d", input, "-l", String(duration), "-q", String(pending)],
              started,
            );
          await load(1, 100);
          const report = await load(seconds, 100);
          const rcode = type === "NXDOMAIN" ? type : "NOERROR";
          if (!new RegExp(`Response codes: +${rcode} \\d+ \\(100`).test(report))
            throw new Error(`not all ${rcode}`);
          measurements.add(
            `${type}, 10,000 nodes`,
            server,
            "requests/s",
            figure(report, "Queries per second"),
          );
          if (type === "A")
            measurements.add(
              "A, one query at a time",
              server,
              "ms",
              1000 * figure(await load(1, 1), "Average Latency"),
            );
        }
      } catch (error) {
        measurements.fail(server, error);
      } finally {
        await running?.stop();
      }
    }
  }
  return measurements.rows("dns");
}

function figure(report: string, label: string): number {
  return Number(new RegExp(`${label}[^:]*: +([\\d.]+)`).exec(report)?.[1]);
}

async function startDnsmasq({ workplace, rivals }: Bench, hostsFile: string): Promise<RunningServer> {
  const { command } = await rivals.get("dnsmasq");
  const running = workplace.serve([
    ...command,
    "--keep-in-foreground",
    "--conf-file=/dev/null",
    "--pid-file=",
    "--user=root",
    "--log-facility=/dev/null",
    "--no-resolv",
    "--no-hosts",
    `--addn-hosts=${hostsFile}`,
    "--local=/cluster.lan/",
    `--interface=${network.device}`,
    "--bind-interfaces",
  ]);
  await running.bound("udp", 53);
  return running;
}
