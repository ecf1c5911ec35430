import { hash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { resultDigest } from "../../../common/delta.ts";
import { type MemberListDelta, type Membership, memberListText } from "../../../common/membership.ts";
import { gossipKeysVersion } from "../../../common/secrets.ts";
import { type CachedDelta, DeltaCache } from "../../base/lib/delta-cache.ts";
import { reconcile } from "../../base/lib/reconcile.ts";

type Source = {
  version: (nowMs: number) => Promise<string>;
  membership: (nowMs: number) => Promise<Membership>;
  bootsRevision: () => number;
};

/** The list as it was when its version was first requested. */
type Snapshot = { digest: string; keys: string; text: Buffer; boots: readonly number[] };

/** This holds about 40 versions of a list of 5,000 members, and two of the largest list. */
const historyBytes = 32 * 1024 * 1024;

/** An agent that is further behind fetches the list by HTTP. */
const maxRecentVersions = 64;

/** Provides the member list in the forms in which agents fetch it. Each form is made once for all agents. */
export class MemberList {
  readonly #registry: Source;
  readonly #history = new DeltaCache(historyBytes);
  #snapshot: (Snapshot & { version: string }) | undefined;
  /** The latest snapshots, by version. */
  readonly #recent = new LRUCache<string, Pick<Snapshot, "digest" | "keys">>({ max: maxRecentVersions });
  readonly #current = reconcile({
    inputs: (version: string, _nowMs: number) => [version, this.#registry.bootsRevision()],
    run: (_version, nowMs) => this.#registry.membership(nowMs),
  });
  readonly #json = reconcile({
    inputs: (membership: Membership) => [membership],
    run: (membership) => Buffer.from(JSON.stringify(membership)),
  });
  readonly #withLaterBoots = reconcile({
    inputs: (membership: Membership) => [membership],
    run: (membership) => {
      const snapshot = this.#snapshotOf(membership);
      const boots = membership.members
        .filter(({ boot }, at) => boot !== snapshot.boots[at])
        .map(({ id, boot }) => [id, boot] as const);
      // The responses are kept by their delta, so the cache of deltas also bounds their memory.
      return { snapshot, keys: membership.keys, boots, responses: new WeakMap<Buffer, Buffer>() };
    },
  });

  constructor(registry: Source) {
    this.#registry = registry;
  }

  /** Returns the whole list as JSON, for an agent that requests no delta. */
  async whole(nowMs: number): Promise<Buffer> {
    return this.#json(await this.#membership(nowMs));
  }

  /** Returns a `MemberListDelta` as JSON, for an agent whose list has the digest `have`. */
  async since(have: string, nowMs: number): Promise<Buffer> {
    const { snapshot, keys, boots, responses } = this.#withLaterBoots(await this.#membership(nowMs));
    const { delta } = await this.#delta(snapshot, have);
    return responses.getOrInsertComputed(delta, () => {
      const response: MemberListDelta = { delta: delta.toString("base64"), keys, boots };
      return Buffer.from(JSON.stringify(response));
    });
  }

  /**
   * Returns the delta from a recent version to the current list, or undefined if the agent must use `since`. A new gossip key
   * needs that, because a heartbeat proves only the digest of a credential, which every backup has.
   */
  async deltaFrom(version: string, nowMs: number): Promise<Buffer | undefined> {
    const have = this.#recent.peek(version);
    if (have === undefined) return undefined;
    const { snapshot, boots } = this.#withLaterBoots(await this.#membership(nowMs));
    if (boots.length > 0 || have.keys !== snapshot.keys) return undefined;
    const { base, delta } = await this.#delta(snapshot, have.digest);
    return base === undefined ? undefined : delta;
  }

  #delta({ digest, text }: Snapshot, have: string): Promise<CachedDelta> {
    this.#history.keep("members", digest, text);
    return this.#history.deltaTo(digest, [have]) as Promise<CachedDelta>;
  }

  async #membership(nowMs: number): Promise<Membership> {
    const version = await this.#registry.version(nowMs);
    const membership = await this.#current(version, nowMs);
    // A change in between has made a newer list, which must not be returned if that change is undone.
    if (membership.version !== version) this.#current.invalidate();
    return membership;
  }

  /** A boot makes no new snapshot. Otherwise every node of a cluster that has just started would have another base. */
  #snapshotOf(membership: Membership): Snapshot {
    const { version, members } = membership;
    if (this.#snapshot?.version !== version) {
      const text = Buffer.from(memberListText(membership));
      const digest = resultDigest(hash("sha256", text, "buffer"));
      const keys = gossipKeysVersion(membership.keys);
      this.#snapshot = { version, digest, keys, text, boots: members.map(({ boot }) => boot) };
      this.#recent.set(version, { digest, keys });
    }
    return this.#snapshot;
  }
}
