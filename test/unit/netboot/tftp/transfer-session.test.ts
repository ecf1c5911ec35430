import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { ChunkCache } from "../../../../server/netboot/tftp/chunk-cache.ts";
import { decode } from "../../../../server/netboot/tftp/codec.ts";
import { defaultPatience } from "../../../../server/netboot/tftp/round-trip.ts";
import { type ServedFile, fileInMemory } from "../../../../server/netboot/tftp/served-file.ts";
import { type SessionEnd, TransferSession } from "../../../../server/netboot/tftp/transfer-session.ts";

type Scene = {
  session: TransferSession;
  /** Returns the packets sent since the previous call, such as `data 1`, `oack` or `error 0`. */
  sent: () => string[];
  ends: SessionEnd[];
  /** Advances the clock, and lets pending promises run. */
  pass: (ms: number) => Promise<void>;
};

/** Creates a session whose packets are recorded instead of sent, with a clock that the test advances. */
function scene(t: TestContext, file: ServedFile, windowBlocks = 1, offersOptions = false): Scene {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let nowMs = 0;
  let sent: string[] = [];
  const ends: SessionEnd[] = [];
  const clock = { nowMs: () => nowMs };
  const session = new TransferSession({
    plan: {
      sizeBytes: file.sizeBytes,
      blockBytes: 512,
      windowBlocks,
      offersOptions,
      patience: defaultPatience,
    },
    oack: [],
    file,
    wire: {
      send: (datagram) => {
        const packet = decode(datagram);
        sent.push(packet.kind === "error" ? `error ${packet.code}` : packet.kind);
      },
      sendBlock: (head) => {
        assert.equal(head >>> 16, 3);
        sent.push(`data ${head & 0xffff}`);
      },
    },
    chunks: new ChunkCache({ limitBytes: 0, blockBytes: 512 }),
    clock,
    onEnd: (end) => ends.push(end),
  });
  return {
    session,
    sent: () => {
      const seen = sent;
      sent = [];
      return seen;
    },
    ends,
    pass: async (ms) => {
      for (let step = 0; step < ms; step += 1) {
        nowMs += 1;
        t.mock.timers.tick(1);
      }
      await new Promise((resolve) => {
        setImmediate(resolve);
      });
    },
  };
}

function slowFile(sizeBytes: number): { file: ServedFile; arrive: () => void; fail: () => void } {
  const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
  return {
    file: { sizeBytes, read: () => promise, close: () => Promise.resolve() },
    arrive: () => resolve(new Uint8Array(sizeBytes)),
    fail: () => reject(new Error("disk trouble")),
  };
}

test("blocks that are in memory are sent synchronously", (t) => {
  const { session, sent, ends } = scene(t, fileInMemory(new Uint8Array(1000)), 4);
  session.start();
  assert.deepEqual(sent(), ["data 1", "data 2"]);
  session.receive({ kind: "ack", block: 2 });
  assert.deepEqual(ends, [{ outcome: "done", message: undefined, bytes: 1000, repeats: 0 }]);
});

test("a slow disk read does not cause a retransmission", async (t) => {
  const { file, arrive } = slowFile(600);
  const { session, sent, pass } = scene(t, file, 1);
  session.start();
  await pass(1000);
  session.requestRepeated();
  assert.deepEqual(sent(), []);
  arrive();
  await pass(1);
  assert.deepEqual(sent(), ["data 1"]);
});

test("a transfer sends nothing more if it ends during a disk read", async (t) => {
  const { file, arrive } = slowFile(600);
  const { session, sent, pass, ends } = scene(t, file);
  session.start();
  session.receive({ kind: "error", code: 0, message: "enough" });
  arrive();
  await pass(1);
  assert.deepEqual(sent(), []);
  assert.equal(ends.length, 1);
});

test("a synchronous or asynchronous read error sends one error packet and ends the transfer once", async (t) => {
  const throws: ServedFile = {
    ...fileInMemory(new Uint8Array(0)),
    sizeBytes: 600,
    read: () => {
      throw new Error("disk trouble");
    },
  };
  const sync = scene(t, throws);
  sync.session.start();
  assert.deepEqual(sync.sent(), ["error 0"]);
  assert.deepEqual(sync.ends, [{ outcome: "failed", message: "disk trouble", bytes: 0, repeats: 0 }]);
  t.mock.timers.reset();
  const { file, fail } = slowFile(600);
  const later = scene(t, file);
  later.session.start();
  fail();
  await later.pass(1);
  assert.deepEqual(later.sent(), ["error 0"]);
  assert.equal(later.ends.length, 1);
});

test("the retransmission timer restarts after each ACK and adapts to the round-trip time", async (t) => {
  const { session, sent, pass, ends } = scene(t, fileInMemory(new Uint8Array(5000)), 1, true);
  session.start();
  assert.deepEqual(sent(), ["oack"]);
  await pass(499);
  assert.deepEqual(sent(), []);
  await pass(1);
  assert.deepEqual(sent(), ["oack"]);
  session.receive({ kind: "ack", block: 0 });
  await pass(10);
  session.receive({ kind: "ack", block: 1 });
  assert.deepEqual(sent(), ["data 1", "data 2"]);
  await pass(30);
  session.receive({ kind: "ack", block: 2 });
  assert.deepEqual(sent(), ["data 3"]);
  await pass(49);
  assert.deepEqual(sent(), []);
  await pass(60);
  assert.deepEqual(sent(), ["data 3"]);
  assert.equal(ends.length, 0);
  session.stop();
  assert.equal(ends[0]?.repeats, 2);
  await pass(10_000);
  assert.deepEqual(sent(), ["error 0"]);
});
