import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { commandTree } from "../../../docs/generator/cli-page.ts";
import { manPages } from "../../../packaging/man-pages.ts";
import { fullNames, renamedCommands } from "../../../server/cli/command-table.ts";
import { bySubject, leavesOf } from "../../../server/cli/help-overview.ts";
import { fullName } from "../../../server/cli/root-command.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { provision, provisionOrThrow } from "./in-process.ts";

/** These verbs may precede any noun. Other verbs need a stored object, which is a noun that has a `list-` command. */
const commonVerbs = new Set(["add", "set", "edit", "rename", "remove", "list", "show"]);

/** These everyday actions are not one word. Prefer a command of a subsystem to a longer list. */
const exceptions = new Set(["adopt-disks", "wipe-disks", "check-rack", "boot-once"]);

const britishSpelling =
  /enrol(?!l)|colour|licence|centre|catalogue|(?:ali|ori|ani|imi|oni|ogni)s(?:e|ation)|yse\b/;

const commands = [...bySubject(commandTree()).values()].flat();

const subsystems = new Set(
  commands.filter((command) => command.commands.length > 0).map((command) => command.name()),
);

function followsRule(name: string): boolean {
  if (/^[a-z]+$/.test(name) || exceptions.has(name)) return true;
  const [, verb = "", noun = ""] = /^([a-z]+)-([a-z]+?)s?$/.exec(name) ?? [];
  const isStoredObject = fullNames.includes(`list-${noun}s`);
  return !subsystems.has(noun) && (commonVerbs.has(verb) || isStoredObject);
}

test("a name is verb-noun for a stored object, a subsystem with commands, or an everyday action", () => {
  assert.deepEqual(commands.filter((command) => !followsRule(command.name())).map(fullName), []);
  assert.deepEqual(
    [...subsystems].filter((name) => name.includes("-")),
    [],
  );
  // The commands that were renamed for this rule show that it rejects each kind of wrong name.
  for (const old of ["cache-config", "show-rollout", "accept-hardware", "enrol-tpm"])
    assert.ok(!followsRule(old), old);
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
