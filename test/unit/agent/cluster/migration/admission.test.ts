import assert from "node:assert/strict";
import { test } from "node:test";
import type { Context } from "../../../../../agent/cluster/migration/context.ts";
import { type CpuFeatures, parseCpuFeatures } from "../../../../../agent/cluster/migration/cpu-features.ts";
import { IncomingMove } from "../../../../../agent/cluster/migration/incoming.ts";
import { loopback } from "../../../../../agent/cluster/migration/loopback.ts";
import { decodeUtf8, moveMessage, type Offer } from "../../../../../agent/cluster/migration/protocol.ts";
import { testMember } from "../../../../support/cluster/peer-pair.ts";

const cpu = (flags: string) =>
  parseCpuFeatures("x64", `processor\t: 0\nflags\t\t: fpu ${flags}\nbugs\t\t: spectre_v1\n`);

/** Offers a job to a node with one busy core and 1,000 MiB to give. Returns its reply, how many slots it then holds, and its code. */
async function offer(
  fields: Partial<Offer>,
  own: Partial<CpuFeatures> = {},
): Promise<[reply: string, slots: number, ...code: string[]]> {
  const estimate = {
    runnable: 1,
    cores: 1,
    speed: 1,
    memoryTotalMiB: 2048,
    memoryFreeMiB: 1128,
    serving: 0,
    jobsGuest: 0,
  };
  let slots = 0;
  const context: Partial<Context> = {
    cpu: { ...cpu("sse4_2 avx2 constant_tsc"), ...own },
    criu: { installed: true, tracksMemory: () => Promise.resolve(true) } as Context["criu"],
    jobs: new Map(),
    refusal: () => undefined,
    reserve: () => ({ kind: "accepted", reservation: (slots += 1), estimate }),
    release: () => void (slots -= 1),
    claim: () => ({ usedMiB: 0, end: () => void (slots -= 1) }),
  };
  const job = {
    owner: { uid: 1000, gid: 1000, groups: [] },
    detached: true,
    cores: 1,
    memoryMiB: 0,
    hasOwnProc: true,
  };
  const history = { moves: 0, balancingMoves: 0, cpuSeconds: 0 };
  const usual = {
    job,
    history,
    initFile: "",
    temporaryBytes: {},
    processes: 8,
    needs: { cores: 1, memoryMiB: 500 },
    cpu: cpu("sse4_2 hypervisor"),
  };
  const [source, target] = loopback(testMember(1));
  void new IncomingMove(context as Context, { ...usual, ...fields } as Offer, target, testMember(1));
  const code: string[] = [];
  const reply = await new Promise<string>((resolve) => {
    source.onMessage = (type, bytes) => {
      if (type === moveMessage.declineCode) code.push(decodeUtf8(bytes));
      else resolve(type === moveMessage.accepted ? "accepted" : decodeUtf8(bytes));
    };
  });
  return [reply, slots, ...code];
}

test("a target accepts a job whose CPU features it has, whatever the kernel's own flags are", async () => {
  assert.deepEqual(await offer({}), ["accepted", 1]);
});

test("a target declines a job for a missing CPU feature, too little memory or its load, and holds no slot", async () => {
  assert.deepEqual(await offer({ cpu: cpu("avx2 avx512f sha_ni") }), [
    "its CPU lacks avx512f, sha_ni",
    0,
    "cpu",
  ]);
  assert.deepEqual(await offer({ cpu: parseCpuFeatures("arm64", "Features\t: fp asimd\n") }), [
    "its architecture is x64, not arm64",
    0,
    "cpu",
  ]);
  assert.deepEqual(await offer({ needs: { cores: 1, memoryMiB: 501 } }), [
    "it has too little memory: the move needs 1002 MiB, and 1000 MiB are free",
    0,
  ]);
  assert.deepEqual(await offer({ maxCost: 2 }), ["it is not clearly less loaded", 0, "not-better"]);
});

test("a target needs the job's memory, 128 MiB for each process, and space for the temporary files", async () => {
  const job = { needs: { cores: 1, memoryMiB: 872 }, processes: 1 };
  assert.deepEqual(await offer(job), ["accepted", 1]);
  assert.match((await offer({ ...job, processes: 2 }))[0], /needs 1128 MiB/);
  assert.match((await offer({ ...job, processes: 50 }))[0], /needs 1744 MiB/);
  assert.match((await offer({ ...job, temporaryBytes: { "/tmp": 4096 } }))[0], /needs 1001 MiB/);
});

const xsave = (enabledBytes: number, supportedBytes = enabledBytes) => ({
  xsave: { enabledBytes, supportedBytes },
});
const broadwell = { cpu: { ...cpu("avx2"), ...xsave(832) } };

test("a target declines a job unless both XSAVE sizes are equal, as CRIU requires", async () => {
  assert.deepEqual(await offer(broadwell, xsave(832)), ["accepted", 1]);
  assert.deepEqual(await offer(broadwell, xsave(2696)), [
    "its CPU has an XSAVE size of 2696 bytes, not 832",
    0,
    "cpu",
  ]);
  assert.deepEqual(await offer(broadwell, xsave(832, 896)), [
    "its CPU has a maximum XSAVE size of 896 bytes, not 832",
    0,
    "cpu",
  ]);
});

test("a target declines a job that has no /proc of its own", async () => {
  const job = { owner: { uid: 1000, gid: 1000, groups: [] }, cores: 1, memoryMiB: 0 };
  assert.deepEqual(await offer({ job }), ["the agent that has started the job is too old to move it", 0]);
});
