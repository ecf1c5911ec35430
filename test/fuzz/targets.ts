import type { FuzzTarget } from "./fuzzer.ts";
import { dhcpCodec, dhcpDecisions, dhcpOptions, proxyDecisions } from "./targets/dhcp.ts";
import { dhcp6Decisions, routerSolicitation } from "./targets/dhcp6.ts";
import { dnsRequest } from "./targets/dns.ts";
import { gossipMessage } from "./targets/gossip.ts";
import { heartbeatDatagram } from "./targets/heartbeat.ts";
import { httpRequest, simulatedNode } from "./targets/http.ts";
import { importerTargets } from "./targets/importers.ts";
import { journalLine } from "./targets/journal.ts";
import { leaseLog } from "./targets/leases.ts";
import { nodeReport } from "./targets/node-report.ts";
import { probeAnswer } from "./targets/probe.ts";
import { bootPath, configuration, nodeRange, nodeSettings, rpcReply } from "./targets/text.ts";
import { tftpCodec, tftpTransfer } from "./targets/tftp.ts";
import { tpmEvidence } from "./targets/tpm.ts";

/** Everything that reads what comes from outside. */
export const fuzzTargets: readonly FuzzTarget[] = [
  dhcpCodec,
  dhcpOptions,
  dhcpDecisions,
  proxyDecisions,
  probeAnswer,
  dhcp6Decisions,
  routerSolicitation,
  tftpCodec,
  tftpTransfer,
  dnsRequest,
  journalLine,
  rpcReply,
  nodeRange,
  bootPath,
  configuration,
  nodeSettings,
  httpRequest,
  simulatedNode,
  nodeReport,
  heartbeatDatagram,
  tpmEvidence,
  gossipMessage,
  ...importerTargets,
  leaseLog,
];
