import { AppError } from "../../base/lib/errors.ts";
import type { Directory } from "../../state/model/directory.ts";
import { namesText } from "../../state/model/names-text.ts";
import { nodesOfRange } from "../../state/model/node-lookup.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { ChangeResponse } from "../../state/model/responses/changes.ts";
import type { IdentitySummary } from "../../state/model/responses/identities.ts";
import { fingerprintForm, fingerprintPattern } from "../../state/model/settings/tpm-fingerprint.ts";
import type { Identities } from "./identities.ts";

type Deps = { directory: Directory; identities: Identities };

type EnrolTpmRequest = { range: string; fingerprint?: string; forget?: boolean; dryRun?: boolean };

/** What a request does to one node. A `fingerprint` of undefined removes the enrolment. */
type Outcome =
  | { kind: "changed"; fingerprint: string | undefined; text: string }
  | { kind: "unchanged" }
  | { kind: "failed"; message: string };

const namesInSummary = 500;

/** Lets an administrator approve, replace and remove the TPMs of nodes. */
export class IdentityUseCases {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Stores the changes before it resolves. @throws AppError, and nothing is changed */
  async enrol(request: EnrolTpmRequest): Promise<ChangeResponse> {
    const { range, dryRun = false } = request;
    const nodes = nodesOfRange(range, this.#deps.directory);
    const message = fingerprintError(request, nodes.length);
    if (message !== undefined)
      throw new AppError("invalid", "invalid request", { errors: [{ path: ["fingerprint"], message }] });
    const results = nodes.map((node) => ({ node, ...this.#outcomeFor(node, request) }));
    const changed = results.filter((each) => each.kind === "changed");
    if (!dryRun && changed.length > 0)
      await this.#deps.identities.enrol(changed.map((each) => [each.node, each.fingerprint]));
    return {
      dryRun,
      changed: changed.map(({ node }) => node.name),
      unchanged: results.filter(({ kind }) => kind === "unchanged").map(({ node }) => node.name),
      failed: results.flatMap((each) =>
        each.kind === "failed" ? { name: each.node.name, message: each.message } : [],
      ),
      lines: changed.map(({ node, text }) => `${node.name}: ${text}`),
    };
  }

  async summary(): Promise<IdentitySummary> {
    const { directory, identities } = this.#deps;
    const rows = directory.nodes().map((node) => {
      const [latest] = identities.refusalsOf(node);
      const isRefused = latest?.isOpen === true && latest.refusal.kind !== "unapproved";
      return { name: node.name, isRefused, ...identities.of(node) };
    });
    const select = (matches: (row: (typeof rows)[number]) => boolean): IdentitySummary["tpm"] => {
      const names = rows.filter(matches).map(({ name }) => name);
      return { count: names.length, names: namesText(names, namesInSummary) };
    };
    const byKey = Map.groupBy(rows, ({ fingerprint }) => fingerprint);
    const shared = select(
      ({ fingerprint }) => fingerprint !== undefined && byKey.get(fingerprint)?.length !== 1,
    );
    return {
      tpm: select(({ method }) => method === "tpm"),
      address: select(({ method }) => method === "address"),
      none: select(({ method }) => method === "none"),
      unapproved: select(({ unapproved }) => unapproved !== undefined),
      failed: select(({ tpmError }) => tpmError !== undefined),
      refused: select(({ isRefused }) => isRefused),
      ...(shared.count > 0 && { shared }),
    };
  }

  #outcomeFor(node: ClusterNode, { fingerprint, forget }: EnrolTpmRequest): Outcome {
    const { identities } = this.#deps;
    const { settings, enrolment } = identities.rulesOf(node);
    const current = settings.fingerprint ?? enrolment?.fingerprint;
    const change = (next: string | undefined): Outcome => {
      if (next === current) return { kind: "unchanged" };
      if (settings.fingerprint !== undefined)
        return {
          kind: "failed",
          message: "has the setting tpm.fingerprint, which selects its TPM; change that",
        };
      return { kind: "changed", fingerprint: next, text: `TPM ${current ?? "none"} -> ${next ?? "none"}` };
    };
    if (forget === true || fingerprint !== undefined) return change(fingerprint);
    // Another TPM may be a forger's, so it replaces the enrolled one only if the administrator names it.
    if (current !== undefined) {
      const [latest] = identities.refusalsOf(node);
      return latest?.isOpen === true && latest.refusal.kind === "other-tpm"
        ? {
            kind: "failed",
            message: `is already enrolled; to replace its TPM, give the fingerprint ${latest.refusal.fingerprint}`,
          }
        : { kind: "unchanged" };
    }
    const [first, ...others] = identities.unapprovedOf(node);
    if (first === undefined)
      return {
        kind: "failed",
        message: "has no TPM that waits for approval; boot it first, or give a fingerprint",
      };
    return others.length === 0
      ? change(first)
      : {
          kind: "failed",
          message: `was claimed by several TPMs; give one of these fingerprints: ${[first, ...others].join(", ")}`,
        };
  }
}

function fingerprintError({ fingerprint, forget }: EnrolTpmRequest, nodeCount: number): string | undefined {
  if (fingerprint === undefined) return undefined;
  if (!fingerprintPattern.test(fingerprint)) return `expected ${fingerprintForm}`;
  if (forget === true) return "cannot be given when the TPM is to be forgotten";
  return nodeCount === 1 ? undefined : `belongs to one node, but the range has ${nodeCount}`;
}
