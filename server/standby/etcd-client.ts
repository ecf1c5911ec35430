import { Agent, request } from "node:https";
import { text } from "node:stream/consumers";
import { messageOf } from "../base/lib/errors.ts";

export type EtcdOptions = {
  /** Returns the client URLs of the members, the nearest first: `https://10.0.0.2:2379`. */
  endpoints: () => readonly string[];
  /** The authority of the members, and this client's certificate and key, as PEM. */
  tls: { ca: string | Buffer; cert: string | Buffer; key: string | Buffer };
  /** A request fails after this long. */
  timeoutMs: number;
};

export type Entry = { key: string; value: Buffer; revision: number };

/** Selects one key, or with `end` the keys from `key` up to but not including `end`. */
export type KeyRange = { key: string; end?: string };

export type Operation =
  | { get: KeyRange; keysOnly?: boolean }
  | { put: string; value: Buffer | string }
  | { delete: KeyRange };

/** Holds if the key was last changed in `revision` (0: the key does not exist), or if it has the `value`. */
export type Condition = { key: string; revision: number } | { key: string; value: string };

export type Transaction = {
  when?: readonly Condition[];
  run: readonly Operation[];
  otherwise?: readonly Operation[];
  /** Lets a member without a majority answer a transaction that only reads. */
  mayBeStale?: boolean;
};

/** `results` has the entries that each operation returned. Only `get` returns any. */
export type Outcome = { succeeded: boolean; revision: number; results: Entry[][] };

/** Reports a failed request. The request may have taken effect nevertheless. */
export class EtcdError extends Error {
  override readonly name = "EtcdError";
  /** True if etcd has rejected the request for a reason that a majority would not remove, such as a full database. */
  readonly isRefusal: boolean;

  constructor(message: string, options: ErrorOptions & { isRefusal?: boolean } = {}) {
    super(message, options);
    this.isRefusal = options.isRefusal === true;
  }
}

/** The gRPC codes INVALID_ARGUMENT, PERMISSION_DENIED, RESOURCE_EXHAUSTED, DATA_LOSS and UNAUTHENTICATED. */
const refusalCode = /"code":\s*(?:3|7|8|15|16)\b/;

type GatewayOutcome = {
  header: { revision: string };
  succeeded?: boolean;
  responses?: { response_range?: { kvs?: { key: string; value?: string; mod_revision: string }[] } }[];
};

/** A transaction is sent this many times at most before its timeout. */
const maxAttempts = 8;

/** The client tries the nearest member again after this many timeouts, because another one may have a slower disk. */
const detourTimeouts = 3;

/** Returns the range of all keys that start with `prefix`, which must end with a slash. */
export function below(prefix: string): Required<KeyRange> {
  return { key: prefix, end: `${prefix.slice(0, -1)}0` };
}

/** A client of the JSON gateway of etcd 3.4 and 3.5. The gateway sends bytes as base64 and 64-bit integers as strings. */
export class EtcdClient {
  /** The newest revision in the response to a transaction. */
  revision = 0;
  /** When the last transaction was sent that a majority has confirmed, on the clock of `performance.now`. */
  majorityAtMs = -Infinity;
  readonly #options: EtcdOptions;
  readonly #agent: Agent;
  /** The endpoint that has responded in place of the one that was asked first. */
  #detour = { endpoint: "", untilMs: -Infinity };

  constructor(options: EtcdOptions) {
    this.#options = options;
    this.#agent = new Agent({ ...options.tls, keepAlive: true });
  }

  /**
   * Sends one request to one member, by default the nearest: `call("/v3/maintenance/status", {})`.
   * @throws EtcdError
   */
  async call<Response>(
    path: string,
    body: object,
    { endpoint = this.#options.endpoints()[0] ?? "", timeoutMs = this.#options.timeoutMs } = {},
  ): Promise<Response> {
    return (await this.#post(
      endpoint,
      path,
      JSON.stringify(body),
      AbortSignal.timeout(timeoutMs),
    )) as Response;
  }

  /**
   * Runs a transaction, which needs a majority even if it only reads. It must be safe to run more than once, because
   * the client repeats it on the next member while no response has arrived. That is necessary because a member forwards
   * a request to etcd's leader, and reports only after seven seconds that a dead leader has lost it.
   * @throws EtcdError
   */
  async transact(transaction: Transaction, signal?: AbortSignal): Promise<Outcome> {
    const { when = [], run, otherwise = [], mayBeStale = false } = transaction;
    const body = JSON.stringify({
      compare: when.map(encodeCondition),
      success: run.map((operation) => encodeOperation(operation, mayBeStale)),
      failure: otherwise.map((operation) => encodeOperation(operation, mayBeStale)),
    });
    const sentAtMs = performance.now();
    const response = (await this.#firstResponse("/v3/kv/txn", body, signal)) as GatewayOutcome;
    this.revision = Math.max(this.revision, Number(response.header.revision));
    if (!mayBeStale) this.majorityAtMs = Math.max(this.majorityAtMs, sentAtMs);
    return {
      succeeded: response.succeeded === true,
      revision: Number(response.header.revision),
      results: (response.responses ?? []).map(({ response_range: range }) =>
        (range?.kvs ?? []).map(({ key, value = "", mod_revision: revision }) => ({
          key: Buffer.from(key, "base64").toString(),
          value: Buffer.from(value, "base64"),
          revision: Number(revision),
        })),
      ),
    };
  }

  /** Returns the entries of a range, sorted by key. @throws EtcdError */
  async get(range: KeyRange, signal?: AbortSignal): Promise<Entry[]> {
    return (await this.transact({ run: [{ get: range }] }, signal)).results[0] ?? [];
  }

  close(): void {
    this.#agent.destroy();
  }

  #firstResponse(path: string, body: string, signal: AbortSignal | undefined): Promise<unknown> {
    const endpoints = this.#options.endpoints();
    const { timeoutMs } = this.#options;
    const isDetour = performance.now() < this.#detour.untilMs;
    const first = isDetour ? Math.max(0, endpoints.indexOf(this.#detour.endpoint)) : 0;
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const pending = new Set<AbortController>();
    let failure = new EtcdError(`etcd did not respond within ${timeoutMs / 1000} s`);
    let attempts = 0;
    let isSettled = false;
    const attempt = (): void => {
      const endpoint = endpoints[(first + attempts++) % endpoints.length] ?? "";
      const controller = new AbortController();
      pending.add(controller);
      this.#post(endpoint, path, body, controller.signal).then(
        (response) => {
          pending.delete(controller);
          if (!isSettled && endpoint !== endpoints[first])
            this.#detour = { endpoint, untilMs: performance.now() + detourTimeouts * timeoutMs };
          return resolve(response);
        },
        (error: EtcdError) => {
          pending.delete(controller);
          // A member that is down must not hide the reason that the others give.
          if (!failure.isRefusal) failure = error;
          if (!isSettled && attempts < endpoints.length) attempt();
        },
      );
    };
    const timer = setInterval(
      () => (attempts < maxAttempts ? attempt() : reject(failure)),
      timeoutMs / maxAttempts,
    );
    const cancel = (): void => reject(new EtcdError("the request to etcd was cancelled"));
    signal?.addEventListener("abort", cancel);
    if (signal?.aborted === true) cancel();
    else attempt();
    return promise.finally(() => {
      isSettled = true;
      clearInterval(timer);
      signal?.removeEventListener("abort", cancel);
      for (const controller of pending) controller.abort();
    });
  }

  async #post(endpoint: string, path: string, body: string, signal: AbortSignal): Promise<unknown> {
    let isRefusal = false;
    try {
      const { status, content } = await new Promise<{ status: number | undefined; content: string }>(
        (resolve, reject) => {
          request(`${endpoint}${path}`, { method: "POST", agent: this.#agent, signal }, (response) => {
            text(response).then((read) => resolve({ status: response.statusCode, content: read }), reject);
          })
            .on("error", reject)
            .end(body);
        },
      );
      if (status === 200) return JSON.parse(content);
      isRefusal = refusalCode.test(content);
      throw new Error(/"message":\s*"([^"]*)"/.exec(content)?.[1] ?? `status ${status}: ${content.trim()}`);
    } catch (error) {
      const reason = signal.aborted ? "no response" : messageOf(error);
      throw new EtcdError(`etcd at ${endpoint}: ${reason}`, { cause: error, isRefusal });
    }
  }
}

function base64(value: Buffer | string): string {
  return (typeof value === "string" ? Buffer.from(value) : value).toString("base64");
}

function encodeRange({ key, end }: KeyRange): object {
  return { key: base64(key), range_end: end === undefined ? undefined : base64(end) };
}

function encodeCondition(condition: Condition): object {
  const key = base64(condition.key);
  return "value" in condition
    ? { key, target: "VALUE", value: base64(condition.value) }
    : { key, target: "MOD", mod_revision: String(condition.revision) };
}

function encodeOperation(operation: Operation, serializable: boolean): object {
  if ("put" in operation)
    return { request_put: { key: base64(operation.put), value: base64(operation.value) } };
  if ("delete" in operation) return { request_delete_range: encodeRange(operation.delete) };
  const { get, keysOnly } = operation;
  return { request_range: { ...encodeRange(get), keys_only: keysOnly, serializable } };
}
