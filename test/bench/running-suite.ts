import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { lostAfterMs, reportIntervalMs } from "../../common/contract.ts";
import { checkOut } from "../support/release-checkout.ts";
import { startIdleAgents, startUpdateAgents } from "./agent-drivers.ts";
import { type Head, prepareHead, thisCheckout } from "./head.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { goal, ours, type Row } from "./report.ts";
import { pause, type RunningServer } from "./workplace.ts";

const release = "6fbfaa9";
const idleNodes = 10_000;
const updatedNodes = 500;

/** The release needs a connection for each node, and accepts 8,192. Its figure is scaled up from this many nodes. */
const idleNodesOfRelease = 1000;

const cases = {
  idle: "10,000 idle nodes, the head's CPU",
  restart: "10,000 idle nodes, lost after a restart of the head",
  firstUpdate: "one node's first live update, the head's CPU",
  update: "one node's live update, the head's CPU",
};

/** A head to measure: its name in the table, and the directory of its source. */
type Subject = { name: string; checkout: string };

/** Measures what running nodes cost the head, beside the head of a release. The same agents fall back to that head's protocol. */
export async function runningSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const attempt = (name: string, what: string, work: () => Promise<void>): Promise<void> => {
    bench.workplace.say(`running, ${name}: ${what}`);
    return work().catch((error: unknown) => measurements.fail(name, error, what));
  };
  const old = { name: release, checkout: bench.workplace.scratch(release) };
  await attempt(release, "checkout", () => checkOut(release, old.checkout));
  for (const subject of [{ name: ours, checkout: thisCheckout }, old]) {
    await attempt(subject.name, "idle nodes", () => measureIdle(bench, subject, measurements));
    await attempt(subject.name, "live updates", () => measureUpdates(bench, subject, measurements));
  }
  measurements.add(cases.idle, goal, "% of a core", 25);
  measurements.add(cases.update, goal, "ms CPU", 2);
  return measurements.rows("running");
}

async function measureIdle(
  { workplace }: Bench,
  subject: Subject,
  measurements: Measurements,
): Promise<void> {
  const nodes = subject.name === ours ? idleNodes : idleNodesOfRelease;
  const fill = async (state: string): Promise<void> => storeCredentials(state, nodes);
  const head = await prepareHead(
    workplace,
    nodes,
    { nfsBackend: "none", liveUpdates: true },
    fill,
    subject.checkout,
  );
  await head.writeSyntheticImage();
  const authority = subject.name === ours ? authorityOf(head) : "";
  let running = await head.start();
  try {
    // The head's own share is subtracted before a figure is scaled.
    const withoutNodes = await pause(2000).then(() => coreShare(running, 2000));
    await using agents = await startIdleAgents(workplace, nodes, authority);
    // The connections of the first reports are closed by then.
    await pause(subject.name === ours ? 10_000 : reportIntervalMs);
    const answered = async (): Promise<number> => {
      agents.send("count");
      return Number(await agents.nextLine());
    };
    const [before, startedMs] = [await answered(), performance.now()];
    const share = await coreShare(running, 10_000);
    // The nodes are counted by their traffic, so that agents that fall behind cannot make the head look cheaper.
    const active = (((await answered()) - before) * reportIntervalMs) / (performance.now() - startedMs);
    workplace.say(`running, ${subject.name}: the traffic was that of ${Math.round(active)} nodes`);
    const scaled = withoutNodes + ((share - withoutNodes) * idleNodes) / active;
    measurements.add(cases.idle, subject.name, "% of a core", scaled * 100);
    await requireAllUp(head, nodes);
    if (subject.name !== ours) return;
    await running.stop();
    // The agents have fallen back to reports by then.
    await pause(6000);
    running = await head.resume();
    await pause(lostAfterMs + 2000);
  } finally {
    await running.stop();
  }
  measurements.addWithGoal(cases.restart, "failures", countLost(head), 0);
}

async function measureUpdates(
  { workplace }: Bench,
  { name, checkout }: Subject,
  measurements: Measurements,
): Promise<void> {
  const settings = {
    accounts: true,
    liveUpdates: true,
    nfsBackend: "none",
    boot: { concurrent: 100_000 },
  } as const;
  const head = await prepareHead(workplace, updatedNodes + 1, settings, undefined, checkout);
  await head.writeSyntheticImage();
  const running = await head.start();
  try {
    await using agents = await startUpdateAgents(workplace, head, updatedNodes);
    await pause(reportIntervalMs);
    const idleShare = await coreShare(running, 2 * reportIntervalMs);
    for (let round = 1; round <= (name === ours ? 3 : 2); round += 1) {
      const file = join(head.directory, "motd");
      writeFileSync(file, `round-${round}\n`.repeat(500));
      const { cpuSeconds, seconds } = await costOf(running, async () => {
        await head.provision("set-group", "compute", "--setting", `files./etc/motd.content=@${file}`);
        agents.send(`/etc/motd round-${round}`);
        await agents.nextLine();
        // The last agents have yet to report their new version.
        await pause(reportIntervalMs);
      });
      const msEach = ((cpuSeconds - idleShare * seconds) * 1000) / updatedNodes;
      // The first download of a boot has no TLS session to resume.
      measurements.add(round === 1 ? cases.firstUpdate : cases.update, name, "ms CPU", msEach);
    }
  } finally {
    await running.stop();
  }
}

async function costOf(
  running: RunningServer,
  work: () => Promise<void>,
): Promise<{ cpuSeconds: number; seconds: number }> {
  const [before, startedMs] = [await running.cpuSeconds(), performance.now()];
  await work();
  return {
    cpuSeconds: (await running.cpuSeconds()) - before,
    seconds: (performance.now() - startedMs) / 1000,
  };
}

/** Returns the share of one core that the head uses in the next `ms`. */
async function coreShare(running: RunningServer, ms: number): Promise<number> {
  const { cpuSeconds, seconds } = await costOf(running, () => pause(ms));
  return cpuSeconds / seconds;
}

/** Stores the credentials that idle-agents-driver.ts uses, because booting so many nodes would take minutes. */
function storeCredentials(stateDirectory: string, nodes: number): void {
  using database = new DatabaseSync(join(stateDirectory, "provision.db"));
  const insert = database.prepare(
    "insert into node_secrets (node_id, boot_nonce, spent_on, credential_digest) values (?, '', ?, ?)",
  );
  database.exec("begin");
  for (let id = 1; id <= nodes; id += 1) {
    const digest = hash("sha256", `secret-${id}`);
    insert.run(id, digest, digest);
  }
  database.exec("commit");
}

function authorityOf(head: Head): string {
  using database = new DatabaseSync(join(head.directory, "state/provision.db"));
  const row = database.prepare("select value from settings where key = 'cluster-authority'").get();
  return (JSON.parse(String(row?.["value"])) as { certificate: string }).certificate;
}

async function requireAllUp(head: Head, nodes: number): Promise<void> {
  const up = (await head.provision("list-nodes")).match(/ up /g)?.length ?? 0;
  if (up !== nodes) throw new Error(`only ${up} of ${nodes} nodes are up`);
}

function countLost(head: Head): number {
  using database = new DatabaseSync(join(head.directory, "state/provision.db"));
  return Number(database.prepare("select count(*) as n from boot_events where kind = 'lost'").get()?.["n"]);
}
