import type { ComponentStatus } from "../../../state/model/responses/head.ts";
import {
  type ComponentFamily,
  counterSamples,
  countersOf,
  type Labels,
  type Sample,
} from "../../../state/model/metrics.ts";
import { cacheFamilies } from "../../../netboot/caches/metrics.ts";
import { alarmFamilies } from "../../../nodes/health/metrics.ts";
import { recoveryFamilies } from "../../../nodes/recovery/metrics.ts";

// Gives the counters of `provision status` their Prometheus names.

const dhcpServers = /^(?<server>dhcp|proxy-dhcp|dhcp6)$/;
const dhcp = countersOf(dhcpServers);
const tftp = countersOf(/^tftp$/);
const http = countersOf(/^http$/);
const dns = countersOf(/^dns$/);

/** Series that alerts depend on. They start at zero, so that Prometheus sees their first increase. */
const initialDecisions: readonly Labels[] = [
  ...["offer", "ack", "nak"].map((decision) => ({ decision, reason: "" })),
  ...["pool-exhausted", "conflict", "not-saved", "overloaded", "buffer-full"].map((reason) => ({
    decision: "drop",
    reason,
  })),
];

function dhcpDecisions(statuses: readonly ComponentStatus[]): Sample[] {
  const hasServer = statuses.some(({ name }) => name === "dhcp");
  return [
    ...(hasServer ? initialDecisions : []).map((labels): Sample => [0, { server: "dhcp", ...labels }]),
    ...counterSamples(statuses, dhcpServers, /^sent\.(?<decision>.+)/).map(([value, labels]): Sample => [
      value,
      { ...labels, decision: labels?.["decision"]?.toLowerCase() ?? "", reason: "" },
    ]),
    ...counterSamples(statuses, dhcpServers, /^dropped\.(?<reason>.+)/).map(([value, labels]): Sample => [
      value,
      { ...labels, decision: "drop" },
    ]),
  ];
}

export const componentFamilies: readonly ComponentFamily[] = [
  {
    name: "provision_component_up",
    help: "1 if a server, supervised program or task of the head is running without problems, otherwise 0.",
    samples: (statuses) =>
      statuses.map(({ name, state }) => [Number(state === "running"), { component: name }]),
  },
  {
    name: "provision_component_state",
    help: "1 for the current state of the component.",
    samples: (statuses) => statuses.map(({ name, state }) => [1, { component: name, state }]),
  },
  countersOf(/(?<component>.+)/)(
    "provision_component_restarts_total",
    "Restarts of a program that the head supervises.",
    /^restarts$/,
  ),
  dhcp("provision_dhcp_requests_total", "Valid DHCP requests by message type.", /^received\.(?<type>.+)/),
  {
    name: "provision_dhcp_decisions_total",
    help: "DHCP replies by message type, and dropped requests by reason.",
    samples: dhcpDecisions,
  },
  dhcp("provision_dhcp_send_failures_total", "DHCP replies that could not be sent.", /^send-failed$/),
  countersOf(/^dhcp$/)(
    "provision_dhcp_address_conflicts_total",
    "Pool addresses that another host was found to use.",
    /^probe\.taken$/,
  ),
  tftp(
    "provision_tftp_transfers_total",
    "Finished TFTP requests by outcome.",
    /^(?<outcome>done|aborted|failed|refused|busy)$/,
  ),
  tftp("provision_tftp_active_transfers", "TFTP transfers in progress.", /^active$/),
  tftp("provision_tftp_retransmissions_total", "TFTP windows that were sent again.", /^repeats$/),
  http("provision_http_connections", "Open connections to the boot port.", /^connections$/),
  http(
    "provision_http_rejected_connections_total",
    "Connections to the boot port that exceeded the limit.",
    /^turnedAway$/,
  ),
  http("provision_http_active_transfers", "HTTP downloads in progress.", /^transfers$/),
  http("provision_http_cache_bytes", "Size of the boot files that are cached in memory.", /^cache\.bytes$/),
  http(
    "provision_boot_queue_machines",
    "Machines that are loading a kernel and initrd, or waiting to.",
    /^(?<state>loading|waiting)$/,
  ),
  ...cacheFamilies,
  ...alarmFamilies,
  ...recoveryFamilies,
  http(
    "provision_heartbeats_total",
    "Heartbeat datagrams from running nodes by outcome.",
    /^heartbeats\.(?<outcome>accepted|rejected)$/,
  ),
  http(
    "provision_live_updates_total",
    "File updates for running nodes by outcome.",
    /^updates\.(?<outcome>sent|failed)$/,
  ),
  countersOf(/^accounts$/)(
    "provision_accounts",
    "Users and groups that the head copies to nodes.",
    /^(?<kind>users|groups)$/,
  ),
  dns("provision_dns_requests_total", "DNS messages received, by transport.", /^received\.(?<transport>.+)/),
  dns(
    "provision_dns_responses_total",
    "DNS responses that the head created, by response code.",
    /^sent\.(?<rcode>.+)/,
  ),
  dns(
    "provision_dns_dropped_total",
    "DNS messages and connections that were dropped, by reason.",
    /^dropped\.(?<reason>.+)/,
  ),
  dns("provision_dns_forwarded_total", "DNS queries that were sent to a forwarder.", /^forward\.queries$/),
  dns(
    "provision_dns_forward_failures_total",
    "DNS queries that got no response from a forwarder or exceeded the limit.",
    /^forward\.(?<reason>failed|overloaded)$/,
  ),
  countersOf(/^nat$/)(
    "provision_nat_connections_total",
    "Connections from nodes that were translated.",
    /^connections$/,
  ),
  countersOf(/^logs$/)(
    "provision_node_log_entries_total",
    "Journal entries received from nodes.",
    /^entries$/,
  ),
];
