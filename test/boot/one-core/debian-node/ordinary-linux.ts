import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { type BootLab, checkout, eventually, expectSuccess } from "../../../support/lab/boot-lab.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { timeLimit } from "../../../support/general/time-limit.ts";

/** The image must have these packages. */
export const packages = ["podman", "uidmap", "passt", "man-db"];

/** Registers the tests of what users expect from a Linux machine. n001 must be off. */
export function testOrdinaryLinux({ lab, provision, on, paths, nodeOf, waitForPhase }: BootLab): void {
  const asAda = async (script: string): Promise<string> =>
    expectSuccess(await lab("ssh", "n001", "--user", "ada", "--", script), [script]).stdout;
  const set = async (...settings: string[]): Promise<unknown> =>
    expectSuccess(
      await provision("set-node", "n001", ...settings.flatMap((each) => ["--setting", each])),
      settings,
    );
  const until = (script: string): Promise<true> =>
    eventually(
      script,
      120,
      async () => (await on("n001", `${script} && echo yes || true`)).endsWith("yes") || undefined,
    );

  test("a node boots with a site's files", timeLimit(900), async (t) => {
    const directory = temporaryDirectory(t);
    await execa("ssh-keygen", ["-q", "-t", "ecdsa", "-N", "", "-f", join(directory, "key")]);
    copyFileSync(join(directory, "key.pub"), join(paths.shared, "old-key.pub"));
    mkdirSync(join(paths.shared, "lib"));
    await execa("cc", ["-shared", "-x", "c", "-", "-o", join(paths.shared, "lib/libsite.so.1")], {
      input: "int site;",
    });
    const manual = readFileSync(join(checkout, "docs/node-system.md"), "utf8");
    const cluster = join(directory, "podman.yaml");
    writeFileSync(cluster, /```yaml\n([^`]*storage\.conf[^`]*)```/.exec(manual)?.[1] ?? assert.fail());
    expectSuccess(await provision("apply", cluster, "--merge"), ["apply"]);
    expectSuccess(await provision("set-node", "n001", "--group", "compute"), ["set-node"]);
    await set(
      "files./etc/ld.so.conf.d/site.conf.content=/shared/lib",
      "files./etc/ssh/sshd_config.d/site.conf.content=KbdInteractiveAuthentication yes",
      `files./etc/ssh/ssh_host_ecdsa_key.content=@${join(directory, "key")}`,
      "files./etc/ssh/ssh_host_ecdsa_key.secret=true",
    );
    expectSuccess(await lab("power", "n001", "on"), ["power on"]);
    await waitForPhase("n001", 600, "up");
    expectSuccess(await lab("add-user", "ada"), ["lab add-user"]);
    assert.equal(
      await on("n001", "systemctl --failed --no-legend; journalctl -b -g 'ordering cycle' -q || true"),
      "",
    );
  });

  test("sshd has the site's option and its old host key", async () => {
    const options = await on("n001", "sshd -G");
    assert.match(options, /^kbdinteractiveauthentication yes$/m);
    assert.match(options, /^passwordauthentication no$/m);
    const key = readFileSync(join(paths.shared, "old-key.pub"), "utf8").split(" ")[1] ?? assert.fail();
    assert.ok((await on("n001", "ssh-keyscan -t ecdsa 127.0.0.1")).includes(key));
  });

  test("a user has ping, manual pages and a runtime directory that needs no login", async () => {
    await until("test -d /run/user/$(id -u ada)");
    const script = `ping -qc1 127.0.0.1 >/dev/null && man -w podman ls && bash -lc 'stat -c "%U %a" $XDG_RUNTIME_DIR'`;
    assert.deepEqual((await asAda(script)).split("\n"), [
      "/usr/share/man/man1/podman.1.gz",
      "/usr/share/man/man1/ls.1.gz",
      "ada 700",
    ]);
    assert.equal(await on("n001", "cat /proc/sys/vm/max_map_count"), "1048576");
  });

  test("root can write a file in /shared", async () => {
    assert.equal(await on("n001", "echo one >/shared/of-root && cat /shared/of-root"), "one");
  });

  test("the dynamic linker finds a library on a mount, and follows an update", async () => {
    await until("ldconfig -p | grep -q /shared/lib/libsite.so.1");
    await set("files./etc/ld.so.conf.d/site.conf.content=/usr/local/lib");
    await until("! ldconfig -p | grep -q libsite");
  });

  test("a login keeps its limits after an update replaces the PAM file of sshd", async () => {
    const original = await on("n001", "grep -v provision /etc/pam.d/sshd");
    await set(`files./etc/pam.d/sshd.content=${original}\n# site\n`);
    await until("grep -qx '# site' /etc/pam.d/sshd && grep -q provision /etc/pam.d/sshd");
    assert.equal(await asAda("cat /proc/self/cgroup"), "0::/user.slice/provision-logins.service/user-ada");
    assert.deepEqual((await nodeOf("n001")).updates?.rebootFor, []);
  });

  test("rootless Podman runs a container as a subordinate user", timeLimit(600), async () => {
    const files = "/usr/bin/id $(ldd /usr/bin/id | grep -o '/[^ ]*')";
    const script = `tar -ch ${files} 2>/dev/null | podman import -q - small >/dev/null && podman run --rm --user 1234 small /usr/bin/id -u`;
    assert.equal(await asAda(script), "1234");
  });
}
