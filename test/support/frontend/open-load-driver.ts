import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

export type OpenLoad = {
  url: string;
  perSecond: number;
  /** Absent: until standard input ends. */
  requests?: number;
  /** Appends a number of microseconds with this mean to each URL. */
  meanWorkUs?: number;
  /** Requests that are due earlier count for failures only. */
  warmUpMs?: number;
  /** Holds requests back while this many are open. Their latency still counts from the time when they were due. */
  maxOpen?: number;
  seed?: number;
};

export type LoadResult = {
  sent: number;
  /** Successful responses by their body. */
  bodies: Record<string, number>;
  failures: { sentAtMs: number; error: string }[];
  p50Ms: number;
  p99Ms: number;
};

// open-load-driver.ts JSON: sends POST requests at Poisson times, whether or not earlier ones have finished. HAProxy never repeats them.
const load = JSON.parse(process.argv[2] ?? "") as OpenLoad;
const { url, perSecond, requests = Infinity, meanWorkUs, warmUpMs = 0, maxOpen = 5000 } = load;
const agent = new Agent({ keepAlive: true, maxFreeSockets: maxOpen });
const open = new Set<Promise<void>>();
const latencies: number[] = [];
const result: LoadResult = { sent: 0, bodies: {}, failures: [], p50Ms: 0, p99Ms: 0 };

let state = load.seed ?? 1;
/** The same seed gives every rival the same arrivals and the same work. */
function exponential(mean: number): number {
  state = (state * 48_271) % 2_147_483_647;
  return -mean * Math.log(state / 2_147_483_647);
}

function post(target: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const sending = request(target, { method: "POST", agent }, (response) => {
      const status = response.statusCode;
      text(response).then(
        (body) => (status === 200 ? resolve(body) : reject(new Error(`status ${status}`))),
        reject,
      );
    });
    sending.on("error", reject).end();
  });
}

async function send(dueMs: number, counts: boolean): Promise<void> {
  const sentAtMs = Date.now();
  try {
    const body = await post(meanWorkUs === undefined ? url : `${url}${Math.round(exponential(meanWorkUs))}`);
    result.bodies[body] = (result.bodies[body] ?? 0) + 1;
  } catch (error) {
    result.failures.push({ sentAtMs, error: String(error) });
  }
  if (counts) latencies.push(performance.now() - dueMs);
}

const stop = new AbortController();
if (requests === Infinity) process.stdin.on("end", () => stop.abort()).resume();
const startMs = performance.now();
for (let dueMs = startMs; result.sent < requests && !stop.signal.aborted; result.sent += 1) {
  dueMs += exponential(1000 / perSecond);
  if (dueMs > performance.now()) await sleep(dueMs - performance.now());
  if (open.size >= maxOpen) await Promise.race(open);
  const sending = send(dueMs, dueMs - startMs >= warmUpMs).then(() => void open.delete(sending));
  open.add(sending);
}
await Promise.all(open);
agent.destroy();
latencies.sort((a, b) => a - b);
const percentile = (share: number): number => latencies[Math.floor(share * latencies.length)] ?? 0;
process.stdout.write(JSON.stringify({ ...result, p50Ms: percentile(0.5), p99Ms: percentile(0.99) }));
