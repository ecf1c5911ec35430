import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, beforeEach, describe, it } from "node:test";
import { type Rack, createRack } from "../support/network/netns.ts";
import { double, filter, loseButAck0, reorder } from "../support/network/packet-filters.ts";
import { seededBytes } from "../support/general/seed.ts";
import { fullRun } from "../support/general/long-test.ts";
import { scaled } from "../support/general/time-limit.ts";

/**
 * Files over networks that lose, double and reorder datagrams, made by packet filters in both namespaces. Needs root and
 * Debian's tftp-hpa, atftp, nftables and iproute2.
 */
const head = "10.77.0.1";
const address = "10.77.0.5";
const support = join(import.meta.dirname, "../support");
const place = mkdtempSync(join(tmpdir(), "tftp-loss-"));
const root = join(place, "root");
const content = seededBytes(1024 * 1024);
/**
 * How long a machine waits for its loader. atftp, whose acknowledgement was lost twice, answers no repeat of what it has and waits
 * 5 s for a timer of its own: of a hundred flights some may end so.
 */
const patienceMs = scaled(180_000);

const fetched = join(place, "fetched");
const from = ["-g", "-r", "loader", "-l", fetched, head];
const clients: Record<string, string[]> = {
  "tftp-hpa, block by block": ["tftp", "-m", "binary", head, "-c", "get", "loader", fetched],
  "atftp, windows of 16": ["atftp", "--option", "blksize 1428", "--option", "windowsize 16", ...from],
};

let rack: Rack;
let lines: AsyncIterator<string>;

before(async () => {
  mkdirSync(root);
  writeFileSync(join(root, "loader"), content);
  rack = await createRack({ clients: [{ name: "client", address: `${address}/24` }] });
  const driver = join(support, "netboot/tftp-head-driver.ts");
  const server = rack.spawn(rack.head, [process.execPath, driver, rack.head.device, head, root]);
  assert.ok(server.stdout !== null && server.stdout !== undefined);
  lines = createInterface({ input: server.stdout })[Symbol.asyncIterator]();
  assert.equal((await lines.next()).value, "ready");
});

after(async () => {
  await rack.dispose();
  rmSync(place, { recursive: true });
});

/** Blocks and acknowledgements: atftp ends with an error when an OACK comes twice. */
const doubleBlocks = (to: string, device: string) => `udp length != 14-100 ${double(200, to, device)}`;

async function fetchWhole(command: readonly string[]): Promise<void> {
  rmSync(fetched, { force: true });
  const { exitCode, stderr } = await rack.exec(rack.client("client"), command, {
    reject: false,
    timeout: patienceMs,
  });
  assert.equal(exitCode, 0, stderr);
  assert.ok(readFileSync(fetched).equals(content), "came back changed");
  const line = await lines.next();
  const { outcome, bytes, message } = JSON.parse(String(line.value)) as Record<string, unknown>;
  // A client that has everything leaves, and its last acknowledgement is lost as any other: the head cannot know.
  if (outcome !== "done") assert.equal(message, "the last block was never acknowledged");
  else assert.equal(bytes, content.length);
}

// At 5 % the clients spend about a minute in their own retransmission timers.
for (const perMille of fullRun ? [10, 50] : [10]) {
  describe(`${perMille / 10} % of the datagrams lost each way`, () => {
    before(async () => {
      for (const host of [rack.head, rack.client("client")])
        await filter(rack, host, { arrive: loseButAck0(perMille) });
    });
    for (const [name, command] of Object.entries(clients)) {
      it(`a mebibyte arrives by ${name}`, () => fetchWhole(command));
    }
  });
}

describe("20 % of the datagrams doubled and 1 % lost each way", () => {
  before(async () => {
    const client = rack.client("client");
    await filter(rack, rack.head, {
      arrive: loseButAck0(10),
      leave: doubleBlocks(address, rack.head.device),
    });
    await filter(rack, client, { arrive: loseButAck0(10), leave: doubleBlocks(head, client.device) });
  });
  for (const [name, command] of Object.entries(clients)) {
    it(`a mebibyte arrives by ${name}`, () => fetchWhole(command));
  }
});

describe("datagrams that are overtaken each way", () => {
  before(async () => {
    for (const host of [rack.head, rack.client("client")]) await filter(rack, host, {});
  });
  for (const [name, command] of Object.entries(clients)) {
    it(`a mebibyte arrives by ${name}`, async () => {
      const end = await reorder(rack, rack.client("client"));
      try {
        await fetchWhole(command);
      } finally {
        assert.ok((await end()) > 0, "none was held back");
      }
    });
  }
});

describe("a way with a smaller MTU than the head's", () => {
  beforeEach(async () => {
    for (const host of [rack.head, rack.client("client")]) await rack.exec(host, ["nft", "flush ruleset"]);
  });
  it("a window's datagrams that the kernel cannot cut are sent one by one", async () => {
    // The route, not the device: blocks no longer fit a frame, and become fragments.
    await rack.exec(rack.head, [
      "ip",
      "route",
      "replace",
      `${address}/32`,
      "dev",
      rack.head.device,
      "mtu",
      "1000",
    ]);
    await fetchWhole(clients["atftp, windows of 16"] ?? []);
  });
});
