/** Upgrades a pair that the previous release has formed, by the steps of docs/standby.md, and opens the stored files of the first pairs. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import type { HeadsResponse } from "../../server/state/model/responses/heads.ts";
import { readOrEmpty } from "../../server/base/os/files.ts";
import { provisionCommand, provisionVersion } from "../../server/paths.ts";
import { writeImageVersions } from "../support/images/image-versions.ts";
import {
  createMachines,
  emptyMachines,
  formPair,
  type Machine,
  nodeNames,
} from "../support/standby/pair-machines.ts";
import { checkOut, previousRelease as release } from "../support/releases/release-checkout.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

const imageVersion = "20260101-00000001";

const addNode = (machine: Machine, number: number): Promise<string> =>
  machine.run("add-node", `n${number}`, "--mac", `52:54:00:00:00:0${number}`);

const longText = (word: string): string => word.repeat(200);

const setFile = (machine: Machine, word: string): Promise<string> =>
  machine.run("set-group", "compute", "--setting", `files./opt/a.content=${longText(word)}`);

const hasVersions = ({ members }: HeadsResponse, ...versions: string[]): boolean =>
  members.map(({ version }) => version).join() === versions.join();

async function upgrade(machine: Machine): Promise<void> {
  await machine.stop();
  machine.install(provisionCommand);
  machine.start();
}

test(
  "a pair of the previous release is upgraded one member at a time, and loses nothing",
  timeLimit(1800),
  async (t) => {
    const checkout = temporaryDirectory(t);
    await checkOut(release.commit, checkout);
    const machines = await createMachines(t, undefined, join(checkout, "scripts/provision"));
    const { head1, head2, witness } = machines;
    const [old, current] = [release.version, provisionVersion];
    await formPair(machines);
    await setFile(head1, "first");
    const { changes } = JSON.parse(await head1.run("history", "--json")) as { changes: { number: number }[] };
    await setFile(head1, "second");
    await addNode(head2, 2);
    await head1.run("add-token", "before", "--role", "viewer");
    await head1.run("rotate", "host-key", "n1");

    await upgrade(witness);
    await head1.waitFor(
      "the new witness",
      (heads) => heads.canFailOver && hasVersions(heads, old, old, current),
    );
    await addNode(head1, 3);

    await upgrade(head2);
    for (const head of [head1, head2])
      await head.waitFor(
        "the new standby",
        (heads) => heads.canFailOver && hasVersions(heads, old, current, current),
      );
    // The new standby follows the old head's changes, files and images.
    await addNode(head2, 4);
    writeFileSync(head1.file("etc/power"), "written during the upgrade");
    writeImageVersions(head1.file("images"), [imageVersion]);
    await until("the file", () => readOrEmpty(head2.file("etc/power")) === "written during the upgrade");
    await until("the image", () => existsSync(head2.file(`images/debian-13/${imageVersion}`)));
    await head2.run("backup", `${head2.root}/early.db`);
    await head1.waitFor("the copies", ({ canFailOver }) => canFailOver);
    const exported = await head1.run("export", "--secrets");

    assert.equal(await head1.run("head", "handover"), "handed over from head1 to head2");
    assert.equal(await head2.run("export", "--secrets"), exported);
    // The old head must not take over with a database that the new one has migrated.
    for (const head of [head1, head2]) {
      await head.waitFor(
        "the refusal of the old head",
        ({ canFailOver, problems }) =>
          !canFailOver && problems.some(({ message }) => /head1.*newer version/.test(message)),
      );
    }
    assert.match(await head2.refuse("head", "handover"), /head1 is not ready.*newer version/);
    await addNode(head1, 5);
    await setFile(head2, "third");

    await upgrade(head1);
    for (const head of [head1, head2])
      await head.waitFor(
        "the upgraded pair",
        (heads) => heads.canFailOver && hasVersions(heads, current, current, current),
      );
    await addNode(head1, 6);

    await head2.stop("SIGKILL");
    await head1.waitFor("the takeover", ({ members }) => members[0]?.state === "active");
    assert.deepEqual(await nodeNames(head1), ["n1", "n2", "n3", "n4", "n5", "n6"]);
    assert.match(await head1.run("list-tokens"), /^before +viewer/m);
    const rotations = await head1.run("rotate", "status", "--json");
    assert.match(rotations, /"secret": "host-key"[^]*"state": "done"/);
    assert.match(await head1.run("list-images"), new RegExp(imageVersion));
    assert.equal(readFileSync(head1.file("etc/power"), "utf8"), "written during the upgrade");
    assert.ok((await head1.run("export")).includes(longText("third")));
    await head1.run("rollback", String(changes[0]?.number), "--yes", "--force");
    assert.ok((await head1.run("export")).includes(longText("first")));
  },
);

// The archive has the files of the three members of a stopped pair of release 0.3.0, whose commands were those at the start of the test above.
test(
  "the membership and the etcd data of the first release with two heads still open",
  timeLimit(900),
  async (t) => {
    const { head1, head2, witness } = await emptyMachines(t, provisionCommand, "/run/provision-stored-pair");
    await execa`tar -xpf ${join(import.meta.dirname, "../support/standby/stored-pair.tar.xz")} -C ${head1.file("..")}`;
    for (const machine of [witness, head1, head2]) machine.start();
    for (const head of [head1, head2]) await head.waitFor("the pair", ({ canFailOver }) => canFailOver);
    await addNode(head2, 3);
    const [active, standby] =
      (await head1.status()).members[0]?.state === "active" ? [head1, head2] : [head2, head1];
    await active.stop("SIGKILL");
    await standby.waitFor("the takeover", ({ members }) =>
      members.some(({ name, state }) => name === standby.name && state === "active"),
    );
    assert.deepEqual(await nodeNames(standby), ["n1", "n2", "n3"]);
    assert.match(await standby.run("list-tokens"), /^before +viewer/m);
    assert.match(await standby.run("rotate", "status", "--json"), /"secret": "host-key"[^]*"state": "done"/);
    assert.ok((await standby.run("export")).includes(longText("second")));
    const { changes } = JSON.parse(await standby.run("history", "--json"));
    const first = changes.findLast(({ command }) => command === "set-group");
    await standby.run("rollback", String(first.number), "--yes", "--force");
    assert.ok((await standby.run("export")).includes(longText("first")));
  },
);
