import type { ComponentStatus } from "../../../state/model/responses/head.ts";
import type { Family, Labels, Sample } from "./family.ts";

// Gives the counters of `provision status` their Prometheus names.

type Statuses = readonly ComponentStatus[];

/** Returns a sample for each counter of the matching components whose name matches. Named groups become labels. */
function counters(statuses: Statuses, component: RegExp, counter: RegExp): Sample[] {
  return statuses.flatMap((status) => {
    const owner = component.exec(status.name);
    if (owner === null) return [];
    return Object.entries(status.counters).flatMap(([name, value]): Sample[] => {
      const match = counter.exec(name);
      return match === null ? [] : [[value, { ...owner.groups, ...match.groups }]];
    });
  });
}

function family(
  name: Family<Statuses>["name"],
  help: string,
  component: RegExp,
  counter: RegExp,
): Family<Statuses> {
  return { name, help, samples: (statuses) => counters(statuses, component, counter) };
}

const dhcp = /^(?<server>dhcp|proxy-dhcp|dhcp6)$/;
const tftp = /^tftp$/;
const http = /^http$/;

/** Series that alerts depend on. They start at zero, so that Prometheus sees their first increase. */
const initialDecisions: readonly Labels[] = [
  ...["offer", "ack", "nak"].map((decision) => ({ decision, reason: "" })),
  ...["pool-exhausted", "conflict", "not-saved", "overloaded", "buffer-full"].map((reason) => ({
    decision: "drop",
    reason,
  })),
];

function dhcpDecisions(statuses: Statuses): Sample[] {
  const hasServer = statuses.some(({ name }) => name === "dhcp");
  return [
    ...(hasServer ? initialDecisions : []).map((labels): Sample => [0, { server: "dhcp", ...labels }]),
    ...counters(statuses, dhcp, /^sent\.(?<decision>.+)/).map(([value, labels]): Sample => [
      value,
      { ...labels, decision: labels?.["decision"]?.toLowerCase() ?? "", reason: "" },
    ]),
    ...counters(statuses, dhcp, /^dropped\.(?<reason>.+)/).map(([value, labels]): Sample => [
      value,
      { ...labels, decision: "drop" },
    ]),
  ];
}

export const componentFamilies: readonly Family<Statuses>[] = [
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
  family(
    "provision_component_restarts_total",
    "Restarts of a program that the head supervises.",
    /(?<component>.+)/,
    /^restarts$/,
  ),
  family(
    "provision_dhcp_requests_total",
    "Valid DHCP requests by message type.",
    dhcp,
    /^received\.(?<type>.+)/,
  ),
  {
    name: "provision_dhcp_decisions_total",
    help: "DHCP replies by message type, and dropped requests by reason.",
    samples: dhcpDecisions,
  },
  family("provision_dhcp_send_failures_total", "DHCP replies that could not be sent.", dhcp, /^send-failed$/),
  family(
    "provision_dhcp_address_conflicts_total",
    "Pool addresses that another host was found to use.",
    /^dhcp$/,
    /^probe\.taken$/,
  ),
  family(
    "provision_tftp_transfers_total",
    "Finished TFTP requests by outcome.",
    tftp,
    /^(?<outcome>done|aborted|failed|refused|busy)$/,
  ),
  family("provision_tftp_active_transfers", "TFTP transfers in progress.", tftp, /^active$/),
  family("provision_tftp_retransmissions_total", "TFTP windows that were sent again.", tftp, /^repeats$/),
  family("provision_http_connections", "Open connections to the boot port.", http, /^connections$/),
  family(
    "provision_http_rejected_connections_total",
    "Connections to the boot port that exceeded the limit.",
    http,
    /^turnedAway$/,
  ),
  family("provision_http_active_transfers", "HTTP downloads in progress.", http, /^transfers$/),
  family(
    "provision_http_cache_bytes",
    "Size of the boot files that are cached in memory.",
    http,
    /^cache\.bytes$/,
  ),
  family(
    "provision_boot_queue_machines",
    "Machines that are loading a kernel and initrd, or waiting to.",
    http,
    /^(?<state>loading|waiting)$/,
  ),
  family(
    "provision_rack_cache_up",
    "1 if a rack cache passes the head's checks, otherwise 0.",
    /^caches$/,
    /^up\.(?<cache>.+)/,
  ),
  family(
    "provision_health_alarm_nodes",
    "Nodes that fail a health check but are not drained, because most nodes fail it.",
    /^health$/,
    /^alarm\.(?<check>.+)/,
  ),
  family(
    "provision_recovery_attempts_total",
    "Attempts to recover a silent node through its BMC.",
    /^recovery$/,
    /^attempts$/,
  ),
  family(
    "provision_recovery_failures_total",
    "Attempts in which the request to the BMC failed.",
    /^recovery$/,
    /^failures$/,
  ),
  family(
    "provision_recovery_nodes",
    "Silent nodes on which the head has given up, or for which it holds back a power cycle.",
    /^recovery$/,
    /^nodes\.(?<state>.+)/,
  ),
  family(
    "provision_heartbeats_total",
    "Heartbeat datagrams from running nodes by outcome.",
    http,
    /^heartbeats\.(?<outcome>accepted|rejected)$/,
  ),
  family(
    "provision_live_updates_total",
    "File updates for running nodes by outcome.",
    http,
    /^updates\.(?<outcome>sent|failed)$/,
  ),
  family(
    "provision_accounts",
    "Users and groups that the head copies to nodes.",
    /^accounts$/,
    /^(?<kind>users|groups)$/,
  ),
  family(
    "provision_dns_requests_total",
    "DNS messages received, by transport.",
    /^dns$/,
    /^received\.(?<transport>.+)/,
  ),
  family(
    "provision_dns_responses_total",
    "DNS responses that the head created, by response code.",
    /^dns$/,
    /^sent\.(?<rcode>.+)/,
  ),
  family(
    "provision_dns_dropped_total",
    "DNS messages and connections that were dropped, by reason.",
    /^dns$/,
    /^dropped\.(?<reason>.+)/,
  ),
  family(
    "provision_dns_forwarded_total",
    "DNS queries that were sent to a forwarder.",
    /^dns$/,
    /^forward\.queries$/,
  ),
  family(
    "provision_dns_forward_failures_total",
    "DNS queries that got no response from a forwarder or exceeded the limit.",
    /^dns$/,
    /^forward\.(?<reason>failed|overloaded)$/,
  ),
  family(
    "provision_nat_connections_total",
    "Connections from nodes that were translated.",
    /^nat$/,
    /^connections$/,
  ),
  family("provision_node_log_entries_total", "Journal entries received from nodes.", /^logs$/, /^entries$/),
];
