import { AppError } from "../base/lib/errors.ts";
import { silentLog } from "../base/lib/log.ts";
import type { HeadsResponse } from "../state/model/responses/heads.ts";
import { readMemberTls } from "./certificates.ts";
import { Channel } from "./channel.ts";
import { type Membership, ownEntry, readMembership } from "./membership.ts";

/** @throws AppError if the machine has no membership */
export function requireMembership(stateDirectory: string): Membership {
  const membership = readMembership(stateDirectory);
  if (membership !== undefined) return membership;
  throw new AppError(
    "not-found",
    `this machine is configured as a witness, but ${stateDirectory} has no membership`,
    {
      hint: "on the active head, run provision head remove and provision head invite; then join with --replace",
    },
  );
}

export function removedError({ self }: Membership): AppError {
  return new AppError("conflict", `${self.name} has been removed from the cluster`, {
    hint: "join again with provision head join --replace, or run provision uninstall --purge",
  });
}

/** Returns the active head's view of the members, or else that of any head that responds. @throws AppError */
export async function askHeads(stateDirectory: string): Promise<HeadsResponse> {
  const membership = requireMembership(stateDirectory);
  if (ownEntry(membership) === undefined) throw removedError(membership);
  const channel = new Channel(readMemberTls(stateDirectory), () => membership, silentLog);
  const heads = membership.roster.members.filter(({ role }) => role === "head");
  const results = await Promise.allSettled(
    heads.map((head) => channel.call<HeadsResponse>(head, "/heads", undefined, 15_000)),
  );
  await channel.stop();
  const views = results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
  const view = views.find(({ self, active }) => self === active) ?? views[0];
  if (view !== undefined) return view;
  throw new AppError(
    "unavailable",
    `cannot reach ${heads.map(({ name, address }) => `${name} (${address})`).join(" or ")}`,
  );
}
