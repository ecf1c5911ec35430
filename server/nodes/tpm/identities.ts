import { timingSafeEqual } from "node:crypto";
import pLimit from "p-limit";
import type { Clock, ClockStep } from "../../base/lib/clock.ts";
import { AppError, DecodeError } from "../../base/lib/errors.ts";
import type { AccessRefusal } from "../../state/model/boot-event.ts";
import type { Directory } from "../../state/model/directory.ts";
import {
  type Enrolment,
  type IdentityRefusal,
  type IdentityRules,
  type RefusedBoot,
  refusalText,
} from "../../state/model/node-identity.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { IdentityResponse } from "../../state/model/responses/identities.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { allowsPcrState, expectedTpm, needsTpm, refusalOf } from "./decide.ts";
import { decodeEvidence, type Evidence } from "./evidence.ts";
import { makeCredential } from "./make-credential.ts";
import { parseTicket, type TpmProof } from "./ticket.ts";
import type { NodeTable } from "../../state/store/node-table.ts";
import type { NodeTables } from "../../state/store/node-tables.ts";

export type IdentitiesDeps = {
  directory: Pick<Directory, "lineage">;
  nodeTables: NodeTables;
  /** Derives 64 hex digits from a text and the head's key. */
  secretOf: (text: string) => string;
  isKexec: (node: ClusterNode, bootId: string) => boolean;
  refuse: (node: ClusterNode, refusal: AccessRefusal) => void;
  clock: Clock;
};

/** A request of the initrd. The caller has checked that the boot is the node's current one. */
export type BootRequest = { bootId: string; address: string };

/** What the head has seen of a node's boots since it started. Forgers can cause this at any rate, so it is not stored. */
type Sightings = {
  /** The latest refusals with different reasons, newest first. */
  refused: RefusedBoot[];
  tpmError?: string | undefined;
};

const maxRefusals = 3;
const maxUnapproved = 4;

/**
 * Binds nodes to their TPMs. The initrd sends its TPM's keys and gets a challenge, which only that TPM can open. The secret inside is its
 * proof when it requests the private overlay. The secret is derived from the head's key, so a standby head accepts it too.
 */
export class Identities {
  readonly #deps: IdentitiesDeps;
  readonly #enrolments: NodeTable<Enrolment, string>;
  readonly #sightings = new Map<number, Sightings>();
  /** Later requests do not displace these, so a forger cannot appear to be the only machine that waits for approval. */
  readonly #unapproved = new Map<number, readonly string[]>();
  readonly #serially = pLimit(1);

  constructor(deps: IdentitiesDeps) {
    this.#deps = deps;
    // A rollback brings a node back with its secrets, so it must still need its TPM.
    this.#enrolments = deps.nodeTables.declareByMachine("tpm_enrolments", { isRevocable: true });
  }

  onClockStep({ move }: ClockStep): void {
    for (const [id, seen] of this.#sightings)
      this.#sightings.set(id, {
        ...seen,
        refused: seen.refused.map((each) => ({ ...each, atMs: move(each.atMs) })),
      });
  }

  rulesOf(node: ClusterNode): IdentityRules {
    const { tpm: settings = {} } = effectiveSettings(node, this.#deps.directory);
    return { settings, enrolment: this.#enrolments.get(node.machineId) };
  }

  of(node: ClusterNode): IdentityResponse {
    const rules = this.rulesOf(node);
    const fingerprint = expectedTpm(rules);
    if (fingerprint !== undefined) {
      const { enrolment } = rules;
      const isEnrolled = enrolment?.fingerprint === fingerprint;
      return { method: "tpm", fingerprint, ...(isEnrolled && { enrolledAtMs: enrolment.enrolledAtMs }) };
    }
    const [unapproved] = this.unapprovedOf(node);
    const tpmError = this.#sightings.get(node.id)?.tpmError;
    return {
      method: needsTpm(rules) ? "none" : "address",
      ...(unapproved !== undefined && { unapproved }),
      ...(tpmError !== undefined && { tpmError }),
    };
  }

  /** Returns the names of the other nodes that accept this node's TPM, as clones of one virtual machine do. */
  sharersOf(node: ClusterNode, nodes: readonly ClusterNode[]): string[] {
    const own = expectedTpm(this.rulesOf(node));
    if (own === undefined) return [];
    const names = nodes.map((other) =>
      other.id !== node.id && expectedTpm(this.rulesOf(other)) === own ? [other.name] : [],
    );
    return names.flat();
  }

  refusalsOf(node: ClusterNode): readonly RefusedBoot[] {
    return this.#sightings.get(node.id)?.refused ?? [];
  }

  /** Returns the fingerprints of the TPMs that have asked for approval as this node, oldest first. */
  unapprovedOf(node: ClusterNode): readonly string[] {
    return this.#unapproved.get(node.id) ?? [];
  }

  /**
   * Returns the line `FINGERPRINT PCR-STATE CREDENTIAL` for the initrd. It changes nothing, because anybody can send another machine's keys.
   * @throws AppError "conflict" if an administrator could still accept this TPM, and "invalid" if the TPM cannot be used
   */
  challenge(node: ClusterNode, request: BootRequest, bytes: Uint8Array): string {
    const evidence = this.#decode(node, request, bytes);
    const { endorsementKey, pcrState } = evidence;
    const { fingerprint } = endorsementKey;
    if (!this.#allowsPcrState(node, request, pcrState))
      throw this.#unusable(node, request, { kind: "pcr-used" });
    const refusal = refusalOf(this.rulesOf(node), { kind: "tpm", fingerprint });
    if (refusal !== undefined) throw this.#refuse(node, request, refusal, "conflict");
    const secret = this.#secretOf(node, request, { fingerprint, pcrState });
    return `${fingerprint} ${pcrState} ${makeCredential(evidence, secret).toString("base64")}`;
  }

  /**
   * Decides whether the sender of `ticket` gets the node's secrets. A first enrolment is on disk when this resolves.
   * @throws AppError "forbidden"
   */
  async admit(node: ClusterNode, request: BootRequest, ticket: unknown): Promise<void> {
    const claim = parseTicket(ticket);
    // Two machines may race for the first enrolment, and each decision must see the writes before it.
    await this.#serially(async () => {
      const isProved = claim.kind !== "tpm" || this.#isProved(node, request, claim);
      const refusal = isProved ? refusalOf(this.rulesOf(node), claim) : ({ kind: "wrong-proof" } as const);
      if (refusal !== undefined) throw this.#refuse(node, request, refusal, "forbidden");
      if (claim.kind === "tpm") await this.#recordProof(node, request, claim);
    });
    // Earlier refusals of the accepted TPM were not forgeries, so they are no longer of interest.
    const accepted = claim.kind === "tpm" ? claim.fingerprint : undefined;
    if (accepted !== undefined) this.#unapproved.delete(node.id);
    const refused = this.refusalsOf(node)
      .filter(({ refusal }) => !("fingerprint" in refusal) || refusal.fingerprint !== accepted)
      .map((each) => ({ ...each, isOpen: false }));
    const tpmError = claim.kind === "unusable" ? claim.reason : undefined;
    if (refused.length === 0 && tpmError === undefined) this.#sightings.delete(node.id);
    else this.#sightings.set(node.id, { refused, tpmError });
  }

  /** Binds each node to the TPM with this fingerprint, or to none if it is undefined. */
  enrol(changes: readonly (readonly [ClusterNode, fingerprint: string | undefined])[]): Promise<void> {
    const enrolledAtMs = this.#deps.clock.nowMs();
    return this.#serially(async () => {
      await this.#enrolments.save(
        changes.map(([{ machineId }, fingerprint]) => [
          machineId,
          fingerprint === undefined ? undefined : { fingerprint, enrolledAtMs },
        ]),
      );
      for (const [{ id }] of changes) {
        this.#sightings.delete(id);
        this.#unapproved.delete(id);
      }
    });
  }

  #decode(node: ClusterNode, request: BootRequest, bytes: Uint8Array): Evidence {
    try {
      return decodeEvidence(bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      const reason = error.code === "truncated" ? "it is truncated" : error.message.replace(/ \(at .*/, "");
      throw this.#unusable(node, request, { kind: "invalid", reason });
    }
  }

  #isProved(node: ClusterNode, request: BootRequest, claim: TpmProof): boolean {
    const isGenuine = timingSafeEqual(this.#secretOf(node, request, claim), Buffer.from(claim.proof, "hex"));
    return isGenuine && this.#allowsPcrState(node, request, claim.pcrState);
  }

  #secretOf(
    { id }: ClusterNode,
    { bootId }: BootRequest,
    tpm: Pick<TpmProof, "fingerprint" | "pcrState">,
  ): Buffer {
    return Buffer.from(this.#deps.secretOf(`${id} ${bootId} ${tpm.fingerprint} ${tpm.pcrState}`), "hex");
  }

  #allowsPcrState(node: ClusterNode, { bootId }: BootRequest, pcrState: string): boolean {
    const boot = { id: bootId, isKexec: this.#deps.isKexec(node, bootId) };
    return allowsPcrState(this.#enrolments.get(node.machineId), boot, pcrState);
  }

  async #recordProof(
    node: ClusterNode,
    { bootId }: BootRequest,
    { fingerprint, pcrState }: TpmProof,
  ): Promise<void> {
    const before = this.#enrolments.get(node.machineId);
    let after =
      before?.fingerprint === fingerprint ? before : { fingerprint, enrolledAtMs: this.#deps.clock.nowMs() };
    if (this.#deps.isKexec(node, bootId)) after = { ...after, kexec: { bootId, pcrState } };
    if (after !== before) await this.#enrolments.save([[node.machineId, after]]);
  }

  /** A node that does not need its TPM goes on to boot by its address, so nothing is recorded for it. */
  #unusable(node: ClusterNode, request: BootRequest, refusal: IdentityRefusal): AppError {
    return needsTpm(this.rulesOf(node))
      ? this.#refuse(node, request, refusal, "invalid")
      : errorOf("invalid", refusal);
  }

  #refuse(
    node: ClusterNode,
    { address }: BootRequest,
    refusal: IdentityRefusal,
    code: AppError["code"],
  ): AppError {
    const text = refusalText(refusal);
    this.#deps.refuse(node, { step: "tpm", address, message: `the machine at ${address} ${text}` });
    const others = this.refusalsOf(node).filter((each) => refusalText(each.refusal) !== text);
    const latest = { atMs: this.#deps.clock.nowMs(), address, refusal, isOpen: true };
    this.#sightings.set(node.id, { refused: [latest, ...others].slice(0, maxRefusals) });
    if (refusal.kind === "unapproved") {
      const claimants = new Set([...this.unapprovedOf(node), refusal.fingerprint]);
      this.#unapproved.set(node.id, [...claimants].slice(0, maxUnapproved));
    }
    return errorOf(code, refusal);
  }
}

function errorOf(code: AppError["code"], refusal: IdentityRefusal): AppError {
  return new AppError(code, `this machine ${refusalText(refusal)}`);
}
