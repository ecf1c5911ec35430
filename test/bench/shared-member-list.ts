import { applyDelta, resultDigest } from "../../common/delta.ts";
import { type MemberListDelta, type Membership, parseMemberList } from "../../common/membership.ts";

type List = { digest: string; text: Buffer; membership: Membership };

/** The result of each delta that a node of this process has applied, by its base and its result. */
const results = new Map<string, List | undefined>();

/** Stands in for the agent's `MemberListClient`. It sends the same requests, but all nodes share the result of a delta. */
export class SharedMemberList {
  #last: List | undefined;
  #keys: Membership["keys"] = [];

  current(): Membership | undefined {
    return this.#last?.membership;
  }

  async fetch(get: (path: string) => Promise<unknown>): Promise<Membership> {
    const { delta, keys } = (await get(`/members?base=${this.#last?.digest ?? ""}`)) as MemberListDelta;
    this.#keys = keys;
    const list = this.apply(Buffer.from(delta, "base64"));
    if (list === undefined) throw new Error("the member list does not match its digest");
    return list;
  }

  /** Returns the list without its members, which the agent would index. */
  apply(delta: Buffer): Membership | undefined {
    const digest = resultDigest(delta);
    const list = results.getOrInsertComputed(
      `${this.#last?.digest} ${digest} ${delta.length} ${this.#keys.map(({ id }) => id).join()}`,
      () => {
        const text = applyDelta(delta, this.#last?.text);
        const membership = text && parseMemberList(text.toString(), { keys: this.#keys, boots: [] });
        return membership && { digest, text, membership };
      },
    );
    this.#last = list ?? this.#last;
    return list && { ...list.membership, members: [] };
  }
}
