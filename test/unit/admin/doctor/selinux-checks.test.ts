import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { selinuxChecks } from "../../../../server/admin/doctor/selinux-checks.ts";
import { writeFiles } from "../../../support/images/apt-repository.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

async function check(t: TestContext, files: Record<string, string>): Promise<(string | undefined)[][]> {
  const root = temporaryDirectory(t);
  writeFiles(root, { "sys/fs/selinux/enforce": "1", ...files });
  return (await selinuxChecks(root)).map(({ state, message, hint }) => [state, hint ?? message]);
}

const denial = (domain: string, path: string, permissive: number): string =>
  `type=AVC msg=audit(1700000000.100:7): avc:  denied  { read } for  pid=900 comm="x" path="${path}" scontext=system_u:system_r:${domain}:s0 tcontext=system_u:object_r:var_lib_t:s0 tclass=file permissive=${permissive}\n`;

test("a machine without an enforcing SELinux has no check", async (t) => {
  assert.deepEqual(await selinuxChecks(temporaryDirectory(t)), []);
  assert.deepEqual(await check(t, { "sys/fs/selinux/enforce": "0" }), []);
});

test("the check says whether it could read the audit log", async (t) => {
  assert.deepEqual(await check(t, {}), [["ok", "enforcing; cannot read the audit log"]]);
  assert.deepEqual(await check(t, { "var/log/audit/audit.log": denial("httpd_t", "/srv/www", 0) }), [
    ["ok", "enforcing; no recent denial names the head"],
  ]);
});

test("a boolean that blocks NFS is reported with the command that sets it", async (t) => {
  const booleans = {
    "sys/fs/selinux/booleans/nfs_export_all_ro": "1 1",
    "sys/fs/selinux/booleans/nfs_export_all_rw": "0 0",
  };
  assert.deepEqual(await check(t, booleans), [["warn", "setsebool -P nfs_export_all_rw=1"]]);
});

test("a denial at the end of a long log is reported, unless its domain has become permissive", async (t) => {
  const file = "/var/lib/provision/images";
  const log =
    "\0\n".repeat(2 ** 20) +
    denial("nfsd_t", file, 0) +
    denial("init_t", file, 0) +
    denial("init_t", file, 1);
  assert.deepEqual(await check(t, { "var/log/audit/audit.log": log }), [
    ["warn", "semanage permissive -a nfsd_t"],
  ]);
});
