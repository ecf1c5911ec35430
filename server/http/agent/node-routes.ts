import { createHash } from "node:crypto";
import { json, Router, type Request } from "express";
import { type PhaseReport, rebootHeader } from "../../../common/contract.ts";
import { membersHeader } from "../../../common/membership.ts";
import { updatesHeader } from "../../../common/updates.ts";
import type { LiveUpdates } from "../../overlay/live-updates.ts";
import type { JobRulesTable } from "../../store/job-rules-table.ts";
import type { WipeOrders } from "../../store/wipe-orders.ts";
import type { BootAccess } from "../../boot/access.ts";
import type { AddressBook } from "../../boot/address-book.ts";
import type { Credentials, Proof } from "../../boot/credentials.ts";
import type { Clock } from "../../lib/clock.ts";
import { AppError } from "../../lib/errors.ts";
import type { Log } from "../../lib/log.ts";
import type { BootEvent, Subject } from "../../model/boot-event.ts";
import type { Directory } from "../../model/directory.ts";
import type { JobRules } from "../../model/job-rules.ts";
import type { ClusterNode } from "../../model/node.ts";
import type { RefusalLog } from "../../tracker/refusal-log.ts";
import type { Tracker } from "../../tracker/tracker.ts";
import type { StorageWatch } from "../../tracker/storage-watch.ts";
import type { Registry } from "../../trust/registry.ts";
import { checked } from "../checked.ts";
import { clientAddress } from "../client-address.ts";
import {
  certificateRequestSchema,
  credentialRequestSchema,
  nodeReportSchema,
  phaseReportSchema,
  wipeRequestSchema,
} from "../../model/node-reports.ts";

export type NodeRouteDeps = {
  directory: Directory;
  credentials: Credentials;
  access: BootAccess;
  addresses: AddressBook;
  refusals: RefusalLog;
  tracker: Tracker;
  storage: StorageWatch;
  wipeOrders: WipeOrders;
  jobRules: JobRulesTable;
  registry: Registry;
  /** Returns a value for as long as a reboot must wait for Slurm jobs. */
  slurm: { jobsOn: (node: ClusterNode, rules: JobRules) => unknown };
  liveUpdates: Pick<LiveUpdates, "reported">;
  /** Returns a number for as long as the HTTP front end uses the node. */
  frontend: { connectionsOf: (nodeId: number) => number | undefined };
  clock: Clock;
  log: Log;
};

/** Returns the routes on which nodes report to the head (common/contract.ts). Every request is authenticated. */
export function nodeRoutes(deps: NodeRouteDeps): Router {
  const router = Router({ caseSensitive: true });
  const body = json({ limit: "256kb" });

  router.post("/node/:id/phase", body, (request, response) => {
    const { node, proof } = senderOf(deps, request);
    if (proof === "nothing")
      throw refusal(deps, request, node, "a phase report with an invalid token or credential");
    const report = checked(phaseReportSchema, request.body);
    const subject = deps.tracker.subjectOf(node);
    if (report.phase === "waiting") deps.tracker.waiting(node, report.message ?? "an unknown cause");
    else if (subject !== undefined) deps.tracker.record(eventOf(report, subject, deps.clock.nowMs()));
    // A node that waits for a mount can be rebooted with corrected settings.
    if (report.phase === "waiting" && deps.jobRules.of(node.id).rebooting !== undefined)
      response.set(rebootHeader, "now");
    response.status(204).end();
  });

  router.post("/node/:id/credential", body, async (request, response) => {
    const { node, bearer, proof } = senderOf(deps, request);
    const { credentialDigest } = checked(credentialRequestSchema, request.body);
    // Before it has a credential, by which it would hear of the order again.
    if (proof === "boot-token") await deps.jobRules.booted(node.id);
    if (!(await deps.credentials.exchange(node, bearer, credentialDigest))) {
      throw refusal(deps, request, node, "a boot token that is invalid or already used");
    }
    if (proof === "boot-token") deps.addresses.finishBoot(node, deps.clock.nowMs());
    response.status(204).end();
  });

  router.post("/node/:id/report", body, async (request, response) => {
    const { node, proof } = senderOf(deps, request);
    if (proof !== "credential")
      throw refusal(deps, request, node, "a credential that does not match the node's current boot");
    const report = checked(nodeReportSchema, request.body);
    deps.access.confirm(node, clientAddress(request));
    deps.tracker.heartbeat(node, report);
    if (report.storage !== undefined) deps.storage.heard(node, report.storage);
    deps.registry.heardFrom(node, request.ip);
    response.set(membersHeader, await deps.registry.version(deps.clock.nowMs()));
    const filesVersion = await deps.liveUpdates.reported(node, report.updates);
    if (filesVersion !== undefined) response.set(updatesHeader, filesVersion);
    const rules = deps.jobRules.of(node.id);
    const { rebooting } = rules;
    const isInUse = (): boolean =>
      (deps.frontend.connectionsOf(node.id) ?? deps.slurm.jobsOn(node, rules)) !== undefined;
    if (rebooting !== undefined && (rebooting.evicts || !isInUse()))
      response.set(rebootHeader, rebooting.evicts ? "now" : "drained");
    response.status(204).end();
  });

  router.post("/node/:id/certificate", body, async (request, response) => {
    const { node, proof, bearer } = senderOf(deps, request);
    if (proof !== "credential")
      throw refusal(deps, request, node, "a credential that does not match the node's current boot");
    const sent = checked(certificateRequestSchema, request.body);
    const credentialDigest = createHash("sha256").update(bearer).digest("hex");
    const asked = { ...sent, credentialDigest, nowMs: deps.clock.nowMs() };
    const certified = await deps.registry.certify(node, asked);
    if (certified === undefined)
      throw refusal(
        deps,
        request,
        node,
        "a certificate request with an invalid key, or with a second key for the same credential",
      );
    response.json(certified);
  });

  router.get("/node/:id/members", async (request, response) => {
    const { node, proof } = senderOf(deps, request);
    if (proof !== "credential")
      throw refusal(deps, request, node, "a credential that does not match the node's current boot");
    response.json(await deps.registry.membership(deps.clock.nowMs()));
  });

  router.post("/node/:id/wipe", body, async (request, response) => {
    const { node, proof, bearer } = senderOf(deps, request);
    const ofThisBoot = proof === "boot-token" || proof === "spent-token";
    const asked = checked(wipeRequestSchema, request.body);
    const order = ofThisBoot ? await deps.wipeOrders.spend(node.id, { ...asked, token: bearer }) : undefined;
    if (order === undefined)
      throw refusal(
        deps,
        request,
        node,
        "a wipe request that is already used or does not belong to the node's current boot",
      );
    const subject = deps.tracker.subjectOf(node);
    const names = order.disks.map(({ serial, path }) => serial ?? path ?? "?").join(", ");
    const message = `started wiping ${names}; the wipe request is now used and will not be repeated`;
    if (subject !== undefined)
      deps.tracker.record({
        kind: "storage",
        ...subject,
        atMs: deps.clock.nowMs(),
        change: "wipe-begun",
        message,
      });
    response.status(204).end();
  });
  return router;
}

/** Maximum number of characters of an untrusted value in the log. */
const maxLoggedLength = 64;

/** Authenticates a request. @throws AppError "forbidden" for an unknown node, or a boot token from another client */
function senderOf(
  deps: NodeRouteDeps,
  request: Request,
): { node: ClusterNode; bearer: string; proof: Proof } {
  const address = clientAddress(request);
  const id = String(request.params["id"]);
  const bearer = /^Bearer ([\x21-\x7e]{1,200})$/.exec(request.get("authorization") ?? "")?.[1];
  // An agent that an older head gave its address to has the node's name there, which may be another's number.
  const nodes = [deps.directory.byId(Number(id)), deps.directory.byName(id)].filter(
    (node) => node !== undefined,
  );
  const [first] = nodes;
  // Both cases get the same response, so an unauthenticated client cannot discover which nodes exist.
  if (first === undefined || bearer === undefined) {
    const asked = {
      id: id.slice(0, maxLoggedLength),
      path: request.path.slice(-maxLoggedLength),
      ip: address,
    };
    deps.refusals.warn(
      asked,
      first === undefined
        ? "rejected a request for an unknown node"
        : "rejected a request without a credential",
    );
    throw new AppError("forbidden", "not a member of this cluster");
  }
  const senders = nodes.map((node) => ({ node, bearer, proof: deps.credentials.prove(node, bearer) }));
  const sender = senders.find(({ proof }) => proof !== "nothing");
  if (sender === undefined) return { node: first, bearer, proof: "nothing" };
  if (sender.proof !== "credential") {
    deps.access.requireAddress(sender.node, { address }, "credential");
    if (sender.proof === "boot-token") deps.access.requireSilence(sender.node, { address }, "credential");
    deps.access.confirm(sender.node, address);
  }
  return sender;
}

function refusal(deps: NodeRouteDeps, request: Request, node: ClusterNode, what: string): AppError {
  const address = clientAddress(request);
  deps.refusals.record(node, { step: "credential", address, message: `${address} sent ${what}` });
  return new AppError("forbidden", "not a member of this cluster");
}

function eventOf(report: PhaseReport, subject: Subject, atMs: number): BootEvent {
  const { phase, message, uptimeSeconds } = report;
  const uptime = uptimeSeconds === undefined ? {} : { uptimeSeconds };
  if (phase === "failed")
    return { kind: "failed", ...subject, atMs, message: message ?? "no reason reported" };
  if (phase === "stopping") return { kind: "stopping", ...subject, atMs };
  if (phase === "starting")
    return { kind: "starting", ...subject, atMs, ...uptime, ...(message === undefined ? {} : { message }) };
  return { kind: phase === "up" ? "up" : "root", ...subject, atMs, ...uptime };
}
