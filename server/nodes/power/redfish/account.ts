import { refused } from "../failures.ts";
import { isSuccess, textAt, valueAt } from "./replies.ts";
import type { RedfishSession } from "./session.ts";

/** IPMI has at most 63 accounts. */
const maxAccounts = 64;

/**
 * Makes an account an administrator that can log in. An account that was created by IPMI has no Redfish role on some BMCs, and others
 * demand a new password at its first login. Only the properties that are in the way are sent, because some are read-only elsewhere.
 */
export async function admitAccount(session: RedfishSession, user: string): Promise<void> {
  const { path, account } = await findAccount(session, user);
  const changes = [
    ...(textAt(account, "RoleId") === "Administrator" ? [] : [{ RoleId: "Administrator" }]),
    ...(valueAt(account, "Enabled") === false ? [{ Enabled: true }] : []),
    ...(valueAt(account, "Locked") === true ? [{ Locked: false }] : []),
    ...(valueAt(account, "PasswordChangeRequired") === true ? [{ PasswordChangeRequired: false }] : []),
  ];
  for (const change of changes) {
    const reply = await session.patch(path, change);
    if (!isSuccess(reply)) throw session.failure(`set ${Object.keys(change).join()}`, reply);
  }
}

async function findAccount(
  session: RedfishSession,
  user: string,
): Promise<{ path: string; account: unknown }> {
  const service = textAt(await session.root(), "AccountService", "@odata.id") ?? "/redfish/v1/AccountService";
  const list = textAt((await session.get(service)).body, "Accounts", "@odata.id") ?? `${service}/Accounts`;
  const members = [valueAt((await session.get(list)).body, "Members")].flat().slice(0, maxAccounts);
  for (const path of members.flatMap((member) => textAt(member, "@odata.id") ?? [])) {
    const { body: account } = await session.get(path);
    if (textAt(account, "UserName") === user) return { path, account };
  }
  throw refused(`the BMC does not list the account ${user} in Redfish`);
}
