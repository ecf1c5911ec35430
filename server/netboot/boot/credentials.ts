import { createHash, randomBytes } from "node:crypto";
import { DelayedWriter } from "../../base/lib/delayed-writer.ts";
import type { NodeSecret } from "../../state/model/node-secret.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { createBootId, bootToken, equal, isGenuine, readToken, bootIdTimestamp } from "./boot-id.ts";
import { keyedDigest } from "../../../common/keyed-digest.ts";
import { type Log, silentLog } from "../../base/lib/log.ts";

export type SecretStore = {
  load: () => Promise<NodeSecret[]>;
  /** Saves the secrets in one transaction. Nodes that no longer exist are skipped. */
  save: (secrets: readonly NodeSecret[]) => Promise<void>;
  headKey: (make: () => string) => Promise<string>;
};

/**
 * The kind of a request's bearer token: the ID of a boot whose token is unused, which is no secret; an unused boot token; a used one
 * (`spent-token`); the node's credential; or invalid (`nothing`).
 */
export type Proof = "boot-id" | "boot-token" | "spent-token" | "credential" | "nothing";

/** New boot IDs are collected for this long and then written in one batch. */
const saveAfterMs = 200;

/**
 * Authenticates nodes. Each boot has an ID (boot-id.ts) and a one-time boot token. The node generates a credential and registers it
 * with the token. This exchange invalidates all earlier tokens, and is saved before the head responds.
 * Boot IDs are saved with a short delay. That is safe because the head needs only its key to verify an ID or a token.
 */
export class Credentials {
  readonly #store: SecretStore;
  readonly #writer: DelayedWriter<number>;
  readonly #secrets = new Map<number, NodeSecret>();
  readonly #spending = new Map<number, Promise<void>>();
  #headKey = "";

  constructor(store: SecretStore, log: Log = silentLog) {
    this.#store = store;
    this.#writer = new DelayedWriter({
      delayMs: saveAfterMs,
      write: (ids) => this.#save(ids),
      log,
      failure: "cannot save boot IDs",
    });
  }

  async load(): Promise<void> {
    this.#headKey = await this.#store.headKey(() => randomBytes(32).toString("hex"));
    for (const secret of await this.#store.load()) this.#secrets.set(secret.nodeId, secret);
  }

  /** Accepts the credential of a node that has returned with its former ID. It is on disk already. */
  restore(secret: NodeSecret): void {
    this.#secrets.set(secret.nodeId, secret);
  }

  /** Returns a machine ID that depends only on the head's key and the seed. */
  machineId(seed: string): string {
    return keyedDigest(this.#headKey, `machine ${seed}`).slice(0, 32);
  }

  /**
   * Starts a boot and returns its ID, which is newer than all earlier IDs even if the clock was set back. The agent of the previous
   * boot can still authenticate, until the agent of the new boot has logged in.
   */
  beginBoot(node: ClusterNode, nowMs: number): string {
    const last = bootIdTimestamp(this.#secrets.get(node.id)?.bootNonce ?? "");
    const bootId = createBootId(this.#headKey, node.id, {
      sequence: Math.max(nowMs, last + 1),
      random: randomBytes(4).toString("hex"),
    });
    this.#setNewest(node, bootId);
    return bootId;
  }

  /** Returns the state of a boot ID. `spent`: its boot token has been used. `unknown`: the ID is invalid, or a newer boot has started. */
  stateOfBoot(node: ClusterNode, bootId: string): "current" | "spent" | "unknown" {
    const secret = this.#secrets.get(node.id);
    if (secret !== undefined && equal(secret.bootNonce, bootId))
      return secret.spentOn === undefined ? "current" : "spent";
    if (bootIdTimestamp(bootId) <= bootIdTimestamp(secret?.bootNonce ?? "")) return "unknown";
    if (!isGenuine(this.#headKey, node.id, bootId)) return "unknown";
    // The head issued this ID but crashed before saving it.
    this.#setNewest(node, bootId);
    return "current";
  }

  tokenOf(node: ClusterNode, bootId: string): string {
    return bootToken(this.#headKey, node.id, bootId);
  }

  prove(node: ClusterNode, bearer: string): Proof {
    if (bootIdTimestamp(bearer) >= 0 && this.stateOfBoot(node, bearer) === "current") return "boot-id";
    const bootId = readToken(this.#headKey, node.id, bearer);
    if (bootId !== undefined) {
      const state = this.stateOfBoot(node, bootId);
      return state === "unknown" ? "nothing" : state === "spent" ? "spent-token" : "boot-token";
    }
    const digest = createHash("sha256").update(bearer).digest("hex");
    const known = this.#secrets.get(node.id)?.credentialDigest;
    return known !== undefined && equal(digest, known) ? "credential" : "nothing";
  }

  /** Returns the digest of the node's credential, which is the key of its heartbeats. */
  digestOf(node: ClusterNode): string | undefined {
    return this.#secrets.get(node.id)?.credentialDigest;
  }

  /** Returns the marker by which a node recognizes its own disks. It has 64 hex digits and changes only with the head's key. */
  storageMark(machineId: string): string {
    return keyedDigest(this.#headKey, `storage ${machineId}`);
  }

  /**
   * Returns the token that authenticates a node's journal uploads. It permits nothing else, and is the same for every boot. Uploads over TLS
   * have their own token, because the other one may have been captured.
   */
  logToken({ id, machineId }: ClusterNode, overTls = false): string {
    return keyedDigest(this.#headKey, `${overTls ? "tls-logs" : "logs"} ${id} ${machineId}`);
  }

  /** Returns the secret that is sealed in a TPM's challenge. `subject` names the boot and the TPM. */
  tpmSecret(subject: string): string {
    return keyedDigest(this.#headKey, `tpm ${subject}`);
  }

  /**
   * Uses up the boot token (`bearer`) and stores the digest of the node's new credential. A retry with the same digest is accepted, because
   * the first response may have been lost.
   * @returns false if the token is invalid or was exchanged for another credential
   */
  async exchange(node: ClusterNode, bearer: string, credentialDigest: string): Promise<boolean> {
    const proof = this.prove(node, bearer);
    const secret = this.#secrets.get(node.id);
    if (secret === undefined || (proof !== "boot-token" && proof !== "spent-token")) return false;
    if (secret.spentOn === undefined) {
      const saving = this.#spend(secret, { ...secret, spentOn: credentialDigest, credentialDigest });
      this.#spending.set(node.id, saving);
      await saving.finally(() => this.#spending.delete(node.id));
      return true;
    }
    if (!equal(secret.spentOn, credentialDigest)) return false;
    await this.#spending.get(node.id);
    return true;
  }

  /** Writes the unsaved boot IDs. If the write fails, it schedules a retry and still resolves. */
  flush(): Promise<void> {
    return this.#writer.flush();
  }

  /** Makes a last attempt to write the unsaved boot IDs and stops the timer. */
  stop(): Promise<void> {
    return this.#writer.stop();
  }

  #setNewest(node: ClusterNode, bootNonce: string): void {
    const credentialDigest = this.#secrets.get(node.id)?.credentialDigest;
    const kept = credentialDigest === undefined ? {} : { credentialDigest };
    this.#secrets.set(node.id, { nodeId: node.id, bootNonce, ...kept });
    this.#writer.changed(node.id);
  }

  /** Saves the nodes' secrets. If `exchange` is saving a node's secret right now, that node is saved later, to keep the writes in order. */
  async #save(ids: readonly number[]): Promise<void> {
    for (const id of ids) if (this.#spending.has(id)) this.#writer.changed(id);
    const secrets = ids.filter((id) => !this.#spending.has(id)).flatMap((id) => this.#secrets.get(id) ?? []);
    if (secrets.length > 0) await this.#store.save(secrets);
  }

  /** Marks the token as used in memory first, so that a concurrent exchange sees it. Reverts this if the write fails. */
  async #spend(before: NodeSecret, after: NodeSecret): Promise<void> {
    this.#secrets.set(after.nodeId, after);
    // Wait for the batch that is being written, because it could overwrite this node's new state with the old one.
    await this.#writer.idle();
    try {
      await this.#store.save([after]);
    } catch (error) {
      if (this.#secrets.get(after.nodeId) === after) this.#secrets.set(after.nodeId, before);
      throw error;
    }
  }
}
