import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";

/** Each recipe waits for a recipe on another node, so the build ends only if it is spread. */
const makefile = `parts := 1 2 3 4 5 6
all: $(parts:%=%.out)
%.out:
\techo "$$(id -un) $$(hostname)" >$@; for try in $$(seq 30); do [ $$(sort -u *.out | wc -l) -lt 2 ] || break; sleep 1; done
`;

/** Registers the tests of accounts and live updates, for a lab with the nodes n001 and n002. */
export function testAccounts({ lab, provision, on, paths, nodeOf }: BootLab): void {
  const asAda = (script: string) => lab("ssh", "n001", "--user", "ada", "--", script);
  const waitForUpdate = (): Promise<true> =>
    eventually(
      "n001 is current",
      120,
      async () => (await nodeOf("n001")).updates?.behind === false || undefined,
    );

  test("a user added on the head logs in, builds on two nodes, and is refused after removal", async (t) => {
    const hostAccounts = readFileSync("/etc/passwd", "utf8");
    const startedMs = performance.now();
    expectSuccess(await lab("add-user", "ada"), ["lab add-user"]);
    t.diagnostic(
      `lab add-user, until both nodes had confirmed it: ${Math.round(performance.now() - startedMs)} ms`,
    );
    assert.equal(readFileSync("/etc/passwd", "utf8"), hostAccounts);
    writeFileSync(`${paths.home}/ada/Makefile`, makefile);
    const script = "pwd; ssh -o BatchMode=yes n002 'id -un; hostname' && mpmake -s && sort -u *.out";
    const { stdout } = expectSuccess(await asAda(script), [script]);
    assert.deepEqual(stdout.split("\n"), ["/home/ada", "ada", "n002", "ada n001", "ada n002"]);

    // The home directory and its key stay, so only the missing account can refuse the login.
    expectSuccess(await lab("exec", "--", "userdel", "--force", "ada"), ["userdel"]);
    await eventually(
      "n001 has removed ada",
      120,
      async () => (await on("n001", "getent passwd ada || true")) === "" || undefined,
    );
    const refused = await asAda("true");
    assert.equal(refused.exitCode, 255);
    assert.match(refused.stderr, /Permission denied/);
    expectSuccess(await lab("exec", "--", "rm", "-r", "/home/ada"), ["rm"]);
  });

  test("a running node replaces a file of its image, reloads a service, and restores the file", async () => {
    const original = await on("n001", "cat /etc/issue.net");
    const settings = [
      "files./etc/issue.net.content=live",
      "files./etc/issue.net.owner=live-test",
      "files./etc/issue.net.reload=ssh.service",
      "files./etc/sysusers.d/test.conf.content=u live-test -",
    ];
    expectSuccess(
      await provision("set-node", "n001", ...settings.flatMap((each) => ["--setting", each])),
      settings,
    );
    await waitForUpdate();
    assert.equal(await on("n001", "stat -c %U /etc/issue.net; cat /etc/issue.net"), "live-test\nlive");
    const reloads = (count: number): Promise<true> =>
      eventually(`sshd was reloaded ${count} times`, 120, async () => {
        const log = await on("n001", "journalctl -b -u provision-agent -o cat");
        return log.split("try-reload-or-restart ssh.service").length > count || undefined;
      });
    await reloads(1);
    expectSuccess(
      await provision(
        "set-node",
        "n001",
        "--unset",
        "files./etc/issue.net",
        "--unset",
        "files./etc/sysusers.d/test.conf",
      ),
      ["unset"],
    );
    await reloads(2);
    assert.equal(await on("n001", "stat -c %U /etc/issue.net; cat /etc/issue.net"), `root\n${original}`);
    await waitForUpdate();
    assert.deepEqual((await nodeOf("n001")).updates, { behind: false, rebootFor: [], errors: [] });
  });
}
