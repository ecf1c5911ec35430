import type { HeadsResponse, MemberResponse } from "../state/model/responses/heads.ts";
import type { Family, Sample } from "../state/model/metrics.ts";

function perMember(value: (member: MemberResponse) => number | boolean | undefined) {
  return ({ members }: HeadsResponse): Sample[] =>
    members.flatMap((member): Sample[] => {
      const found = value(member);
      return found === undefined ? [] : [[Number(found), { member: member.name, role: member.role }]];
    });
}

/** A single head has none of these. */
export const pairFamilies: readonly Family<HeadsResponse>[] = [
  {
    name: "provision_failover_ready",
    help: "1 if the standby head would take over now.",
    samples: ({ canFailOver }) => [[Number(canFailOver)]],
  },
  {
    name: "provision_member_up",
    help: "1 if the active head can reach this head or witness.",
    samples: perMember(({ state }) => state !== "unreachable"),
  },
  {
    name: "provision_member_active",
    help: "1 for the active head.",
    samples: perMember(({ role, state }) => (role === "head" ? state === "active" : undefined)),
  },
  {
    name: "provision_member_lag_changes",
    help: "Committed changes that a head has not applied yet.",
    samples: perMember(({ lag }) => lag),
  },
  {
    name: "provision_member_etcd_bytes",
    help: "Size of a member's etcd database.",
    samples: perMember(({ etcdBytes }) => etcdBytes),
  },
];
