import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Command } from "commander";
import { commandTree } from "../../../docs/generator/cli-page.ts";
import { manPages } from "../../../packaging/man-pages.ts";
import { renamedCommands } from "../../../server/cli/command-table.ts";
import { bySubject, leavesOf } from "../../../server/cli/help-overview.ts";
import { fullName } from "../../../server/cli/root-command.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { provision, provisionOrThrow } from "./in-process.ts";

const storedObjects = /^[a-z]+-(?:(?:node|group|service|image|token|session|backup|lease)s?|discovered)$/;

/** Prefer a command of a subsystem to a longer list. */
const everydayActions =
  `setup install init doctor serve status uninstall reboot console exec adopt-disks wipe-disks drain undrain migrate
  block unblock limit export plan apply history rollback import backup restore dashboard why events logs mon render simulate
  check-rack locate boot-once discover bugreport help completion`.split(/\s+/);

/** `rotate` is an everyday action whose second word is the secret. */
const subsystems = "bmc cache head health lab power rollout rotate site slurm tpm vagrant".split(" ");

const britishSpelling =
  /enrol(?!l)|colour|licence|centre|catalogue|(?:ali|ori|ani|imi|oni|ogni)s(?:e|ation)|yse\b/;

const commands = [...bySubject(commandTree()).values()].flat();

test("a name is verb-noun for a stored object, a subsystem with commands, or an everyday action", () => {
  const follows = (command: Command): boolean =>
    command.commands.length > 0
      ? subsystems.includes(command.name())
      : storedObjects.test(command.name()) || everydayActions.includes(command.name());
  assert.deepEqual(commands.filter((command) => !follows(command)).map(fullName), []);
  for (const old of renamedCommands.keys()) assert.doesNotMatch(old, storedObjects);
});

test("commands and flags use American spelling", () => {
  assert.match("enrol-tpm", britishSpelling);
  for (const command of commands.flatMap(leavesOf))
    assert.doesNotMatch(
      [fullName(command), ...command.options.map(({ flags }) => flags)].join(" "),
      britishSpelling,
    );
});

for (const [old, name] of renamedCommands) {
  test(`${old} has the help, arguments and flags of ${name}`, async () => {
    const present = await provisionOrThrow(["help", ...name.split(" ")]);
    const expected = present.stdout.replace(
      new RegExp(`^Usage: provision ${name}(.*\\n\\n)`),
      `Usage: provision ${old}$1Alias of \`provision ${name}\`.\n\n`,
    );
    assert.equal((await provisionOrThrow(["help", old])).stdout, expected);
    assert.deepEqual(await provision([old, "--help"]), {
      status: 0,
      stdout: expected,
      stderr: "",
    });
  });
}

test("both names do the same, and the history records the one that was typed", async (t) => {
  const head = offlineHead(t);
  await head.run("add-node", "n1", "--mac", "52:54:00:00:00:01");
  const enroll = ["n1", "--fingerprint", `ecc:${"5a".repeat(32)}`];
  const first = await head.run("enrol-tpm", ...enroll);
  assert.match(first.stdout, /^enrolled: n1$/m);
  await head.run("tpm", "enroll", "n1", "--forget");
  assert.deepEqual(await head.run("tpm", "enroll", ...enroll), first);
  const { actions } = JSON.parse((await head.run("history", "--json")).stdout) as {
    actions: { command: string }[];
  };
  assert.deepEqual(actions.map(({ command }) => command).toSorted(), [
    "enrol-tpm",
    "tpm enroll",
    "tpm enroll",
  ]);
});

test("a usage error points to the help of the name that was typed", async () => {
  for (const name of ["accept-hardware", "health accept"]) {
    const { status, stderr } = await provision(["--color", "never", ...name.split(" ")]);
    assert.equal(stderr, `provision: missing required argument 'range'\ntry: provision help ${name}\n`);
    assert.equal(status, 2);
  }
});

test("both names have a manual page", () => {
  const pages = manPages("Provision", "2000-01-01");
  for (const name of [...renamedCommands].flat())
    assert.ok(pages.has(`man1/provision-${name.replace(" ", "-")}.1`), name);
  assert.match(pages.get("man1/provision-cache-config.1") ?? "", /SYNOPSIS\nprovision cache config /);
  assert.match(pages.get("man1/provision.1") ?? "", /head invite[^]*PROVISION_REMOTE/);
});

test("no hint, help text or template suggests a former name", () => {
  const root = join(import.meta.dirname, "../../..");
  const former = new RegExp(`provision (?:help )?(?:${[...renamedCommands.keys()].join("|")})`);
  const files = globSync(["{server,agent,common,packaging}/**/*.ts", "templates/**/*.hbs"], { cwd: root });
  assert.ok(files.length > 100);
  assert.deepEqual(
    files.filter((file) => former.test(readFileSync(join(root, file), "utf8"))),
    [],
  );
});
