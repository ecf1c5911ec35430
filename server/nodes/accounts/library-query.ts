// A helper process for the two queries that getent(1) cannot make. It is a process of its own because the modules that
// it loads can block or crash.
//
//   passwd SERVICE NAME…, group SERVICE NAME…   prints the entries, like getent, but never takes a name for an ID
//   access DIRECTORY USER…                      prints the result of PAM's account check, one line for each user
import { dlopen } from "node:ffi";
import { writeSync } from "node:fs";

/** The access check returns the results that it has after this time, so that a slow directory still makes progress. */
const accessBudgetMs = 10_000;

const pamSilent = 0x80_00;

function cString(text: string): Buffer {
  return Buffer.from(`${text}\0`);
}

function printEntries(database: string, service: string, names: readonly string[]): void {
  const { functions: libc } = dlopen("libc.so.6", {
    __nss_configure_lookup: { arguments: ["buffer", "buffer"], return: "i32" },
    getpwnam: { arguments: ["buffer"], return: "pointer" },
    getgrnam: { arguments: ["buffer"], return: "pointer" },
    putpwent: { arguments: ["pointer", "pointer"], return: "i32" },
    putgrent: { arguments: ["pointer", "pointer"], return: "i32" },
    fdopen: { arguments: ["i32", "buffer"], return: "pointer" },
    fflush: { arguments: ["pointer"], return: "i32" },
  });
  if (libc.__nss_configure_lookup(cString(database), cString(service)) !== 0)
    throw new Error(`cannot select the service ${service}`);
  const [find, print] =
    database === "passwd" ? [libc.getpwnam, libc.putpwent] : [libc.getgrnam, libc.putgrent];
  const output = libc.fdopen(1, cString("w"));
  for (const name of names) {
    const entry = find(cString(name));
    if (entry !== 0n) print(entry, output);
  }
  libc.fflush(output);
}

/** Asks in the name of `sshd`, because a directory's access rules can differ by service. */
function printAccess(directory: string, users: readonly string[]): void {
  const { functions: pam } = dlopen("libpam.so.0", {
    pam_start_confdir: { arguments: ["buffer", "buffer", "buffer", "buffer", "buffer"], return: "i32" },
    pam_acct_mgmt: { arguments: ["pointer", "i32"], return: "i32" },
    pam_end: { arguments: ["pointer", "i32"], return: "i32" },
  });
  const noConversation = Buffer.alloc(16);
  const handle = Buffer.alloc(8);
  for (const user of users) {
    if (performance.now() > accessBudgetMs) return;
    if (
      pam.pam_start_confdir(cString("sshd"), cString(user), noConversation, cString(directory), handle) !== 0
    )
      throw new Error("cannot start PAM");
    const result = pam.pam_acct_mgmt(handle.readBigUInt64LE(), pamSilent);
    pam.pam_end(handle.readBigUInt64LE(), result);
    writeSync(1, `${result}\n`);
  }
}

const [query = "", source = "", ...keys] = process.argv.slice(2);
if (query === "access") printAccess(source, keys);
else printEntries(query, source, keys);
