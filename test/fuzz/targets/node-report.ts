import assert from "node:assert/strict";
import type { NodeReport } from "../../../common/contract.ts";
import {
  certificateRequestSchema,
  credentialRequestSchema,
  heartbeatSchema,
  nodeReportSchema,
  phaseReportSchema,
  wipeRequestSchema,
} from "../../../server/state/model/node-reports.ts";
import { checked } from "../../../server/netboot/http/checked.ts";
import { AppError } from "../../../server/base/lib/errors.ts";
import { bondChanges } from "../../../server/netboot/tracker/bond-changes.ts";
import { linkTroubles } from "../../support/nodes/problem-texts.ts";
import { networkFallbackText } from "../../../server/netboot/tracker/event-text.ts";
import { storageChanges } from "../../../server/netboot/tracker/storage-changes.ts";
import { isMemberKey } from "../../../server/nodes/trust/authority.ts";
import type { FuzzTarget } from "../fuzzer.ts";

const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));

const short: NodeReport = {
  uptimeSeconds: 5,
  load: { average: [0, 0.5, 1], runnable: 1, memoryAvailableBytes: 1024, cpuBusy: 0.5 },
};
const ports = [
  { name: "eth0", up: true, failures: 0 },
  { name: "eth1", up: false, failures: 1 },
];
const bonds = [{ name: "bond0", mode: "active-backup", active: "eth0", up: true, ports, failovers: 1 }];
const array = {
  name: "data",
  level: 5,
  state: "degraded",
  devices: 3,
  working: 2,
  bytes: 9,
  created: true,
} as const;
const storage = {
  arrays: [array],
  filesystems: [],
  refusals: [{ subject: "sdb", reason: "in use" }],
  disks: [],
  done: [],
};
const hardware = {
  cpu: { model: "x", sockets: 1, cores: 2, threads: 2, mhz: 1 },
  memoryBytes: 1,
  nics: [{ name: "eth0", mac: "52:54:00:00:00:01", driver: "e1000", port: 0, linkUp: true }],
  disks: [{ name: "sda", bytes: 1, rotational: true }],
  kernel: "6.12",
  firmware: "bios",
};

/** The bodies that nodes post, through their validation and the code that interprets them. */
export const nodeReport: FuzzTarget = {
  name: "node-report",
  seeds: [
    { ...short, bonds, missingPorts: ["eth2"] },
    { ...short, storage },
    { ...short, hardware, jobs: { guests: 1, drained: true, reboot: { jobsLeft: 1 } } },
    { phase: "starting", message: "the described network (bond0) was not usable in 30 s", uptimeSeconds: 9 },
    { credentialDigest: "0".repeat(64) },
    {
      publicKey: `-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA${"A".repeat(43)}=\n-----END PUBLIC KEY-----\n`,
    },
    { ...short, run: "0123", sequence: 7, basedOn: 3, filesVersion: "abc" },
    { id: "1", nonce: "0123456789abcdef" },
  ].map((body) => bytesOf(JSON.stringify(body))),
  words: [
    "null",
    "true",
    "false",
    "-1",
    "1e999",
    "[]",
    "{}",
    '"__proto__":1,',
    "\\u001b",
    "\\ud800",
    '"clean"',
    '"failed"',
  ].map(bytesOf),
  longest: 1000,
  rooms: [
    "/server/admin/node-api/",
    "/server/netboot/http/",
    "/server/netboot/tracker/",
    "/server/nodes/trust/",
  ],
  run: (bytes) => {
    let body: unknown;
    try {
      body = JSON.parse(Buffer.from(bytes).toString());
    } catch {
      return; // Express rejects it before the routes see it.
    }
    accepted(() => checked(credentialRequestSchema, body));
    accepted(() => checked(wipeRequestSchema, body));
    accepted(() => checked(heartbeatSchema, body));
    networkFallbackText(accepted(() => checked(phaseReportSchema, body))?.message ?? "");
    const certificate = accepted(() => checked(certificateRequestSchema, body));
    if (certificate !== undefined) isMemberKey(certificate.publicKey);
    const report = accepted(() => checked(nodeReportSchema, body));
    if (report !== undefined) interpret(report);
  },
};

function interpret(report: NodeReport): void {
  // Parts of a report are stored as JSON and validated again when the API returns them.
  checked(nodeReportSchema, JSON.parse(JSON.stringify(report)));
  const reported = { arrays: [], refusals: [], ...report.storage, unmounted: [] };
  const messages = [
    ...linkTroubles(report),
    ...[undefined, bonds]
      .flatMap((before) => bondChanges(before, report.bonds ?? []))
      .map(({ message }) => message),
    ...[undefined, { ...storage, unmounted: [] }]
      .flatMap((before) => storageChanges(before, reported))
      .map(({ message }) => message),
  ];
  for (const message of messages) assert.notEqual(message, "");
}

/** Returns undefined for a body that is rejected. Any other error is a defect. */
function accepted<T>(validate: () => T): T | undefined {
  try {
    return validate();
  } catch (error) {
    if (!(error instanceof AppError) || error.code !== "invalid") throw error;
    assert.ok(error.errors.length > 0);
    return undefined;
  }
}
