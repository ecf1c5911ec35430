/** Two real heads with image stores of their own. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import {
  appendFileSync,
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { orUndefined } from "../../server/base/lib/errors.ts";
import type { StatusResponse } from "../../server/state/model/responses/head.ts";
import type { HeadsResponse } from "../../server/state/model/responses/heads.ts";
import { readOrEmpty } from "../../server/base/os/files.ts";
import { createHeadPair, lastLogLines, type PairMachine } from "../support/standby/head-pair.ts";
import { writeImageVersions } from "../support/images/image-versions.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

const versions = ["20260101-00000001", "20260102-00000002", "20260103-00000003"] as const;

const pathOn = (head: PairMachine, name: string): string => join(head.member.directory, name);
const read = (head: PairMachine, name: string): string => readOrEmpty(pathOn(head, name));
const tagOn = (head: PairMachine): string | undefined =>
  orUndefined(() => readlinkSync(pathOn(head, "images/debian-13/current")));
const hasVersion = (head: PairMachine, version: string): boolean =>
  existsSync(pathOn(head, `images/debian-13/${version}`));

function write(head: PairMachine, name: string, content: string | Buffer, mode = 0o644): void {
  mkdirSync(dirname(pathOn(head, name)), { recursive: true, mode: 0o700 });
  writeFileSync(pathOn(head, name), content, { mode });
}

function promote(head: PairMachine, version: string, withoutStandby = false): Promise<unknown> {
  return head.call("POST", "/api/v1/images/promote", { reference: `debian-13@${version}`, withoutStandby });
}

async function problemsOn(head: PairMachine): Promise<string> {
  const { problems } = await head.call<HeadsResponse>("GET", "/api/v1/heads");
  return problems.map(({ message }) => message).join("\n");
}

test("files and images follow the active head", timeLimit(600), async (t) => {
  const { heads, ready } = await createHeadPair(t);
  const [first, second] = heads;
  const wait = (what: string, holds: () => boolean | Promise<boolean>): Promise<void> =>
    until(what, holds).catch((error: unknown) => assert.fail(`${String(error)}\n${lastLogLines(heads)}`));
  const reports = (head: PairMachine, pattern: RegExp): Promise<void> =>
    wait(`the problem ${pattern}`, async () => pattern.test(await problemsOn(head)));
  writeImageVersions(pathOn(first, "images"), [versions[0]]);
  write(first, "power", "#!/bin/sh\n", 0o755);
  write(first, "slurm.d/secret", "secret");
  write(second, "slurm.conf", "left from an earlier installation");
  write(second, "state/nfs/handle-key", "another cluster.");
  await ready();

  await t.test("a new standby gets them, keeps its own paths, and saves what it replaces", async () => {
    await wait(
      "the files",
      () => read(second, "state/nfs/handle-key") === read(first, "state/nfs/handle-key"),
    );
    for (const name of ["power", "slurm.d/secret", "state/head-name"])
      await wait(name, () => read(second, name) === read(first, name));
    await wait("the version", () => hasVersion(second, versions[0]));
    assert.equal(statSync(pathOn(second, "power")).mode & 0o777, 0o755);
    assert.equal(statSync(pathOn(second, "slurm.d")).mode & 0o777, 0o700);
    assert.ok(read(second, "provision.yaml").includes(`sharedDirectory: ${pathOn(first, "shared")}`));
    assert.ok(read(second, "provision.yaml").includes(`stateDirectory: ${pathOn(second, "state")}`));
    assert.notEqual(read(second, "state/head-name"), "");
    assert.ok(!existsSync(pathOn(second, "slurm.conf")));
    assert.equal(globSync(pathOn(second, "state/restored-*/**/slurm.conf")).length, 1);
    await wait("the promotion", () =>
      promote(first, versions[0]).then(
        () => true,
        () => false,
      ),
    );
    await wait("the tag", () => tagOn(second) === versions[0]);
    await reports(first, /only this head has the files in .*shared/);
  });

  await t.test(
    "an invalid configuration and a large file stay on the active head, and an edit on the standby is reported",
    async () => {
      const valid = read(first, "provision.yaml");
      write(first, "provision.yaml", `${valid}unknownKey: 1\n`);
      await reports(second, /head1: the file .*provision\.yaml is not copied/);
      assert.doesNotMatch(read(second, "provision.yaml"), /unknownKey/);
      write(first, "provision.yaml", valid);
      write(first, "images.d/large", randomBytes(2 ** 21));
      await reports(first, /large is not copied to the other head \(its compressed size/);
      rmSync(pathOn(first, "images.d/large"));
      write(second, "power", "edited");
      await reports(first, /head2: the file .*power will replace/);
      rmSync(pathOn(second, "power"));
      await wait("the restored file", () => read(second, "power") === "#!/bin/sh\n");
    },
  );

  await t.test("a version that does not fit on the standby gets no tag and stops nothing", async () => {
    const store = pathOn(first, "images");
    const draft = join(store, ".draft");
    writeImageVersions(draft, [versions[2]]);
    const manifest = join(draft, "debian-13", versions[2], "manifest.json");
    writeFileSync(
      manifest,
      JSON.stringify({ ...JSON.parse(readFileSync(manifest, "utf8")), bytes: 2 ** 50 }),
    );
    renameSync(dirname(manifest), join(store, "debian-13", versions[2]));
    await reports(
      first,
      /head2: the image debian-13@20260103-00000003 is missing .* free, but the copy needs/,
    );
    await assert.rejects(promote(first, versions[2]), /standby head2 does not have it/);
    await assert.rejects(first.call("POST", "/api/v1/heads/handover", {}), /is missing/);
    await first.call("DELETE", `/api/v1/images/debian-13@${versions[2]}`);
    await wait("the end of the problem", async () => !(await problemsOn(first)).includes("the image"));
  });

  await t.test(
    "a standby that was off takes over with the newest files, and later fetches the missing version",
    async () => {
      await second.stop();
      writeImageVersions(pathOn(first, "images"), [versions[1]]);
      await assert.rejects(promote(first, versions[1]), /standby head2 does not have it/);
      await promote(first, versions[1], true);
      appendFileSync(pathOn(first, "provision.yaml"), "kernelArguments: [edited=1]\n");
      rmSync(pathOn(first, "power"));
      await first.stop();
      await second.start();
      await wait("the takeover", () => second.state === "active");
      assert.match(read(second, "provision.yaml"), /edited=1/);
      assert.ok(!existsSync(pathOn(second, "power")));
      assert.equal(tagOn(second), versions[0]);
      await first.start();
      await wait("the tag", () => tagOn(second) === versions[1]);
      assert.equal(tagOn(first), versions[1]);
    },
  );

  await t.test("a removed version goes from both heads", async () => {
    await second.call("DELETE", `/api/v1/images/debian-13@${versions[0]}`);
    await wait("the removal", () => !hasVersion(first, versions[0]));
    assert.ok(hasVersion(first, versions[1]));
    assert.equal(globSync(pathOn(first, `images/.standby-kept/*/debian-13/${versions[0]}`)).length, 1);
  });

  await t.test("the status shows a missing store, and the standby keeps its images", async (each) => {
    const [store, away] = [pathOn(second, "images"), join(temporaryDirectory(each), "images")];
    const part = async (): Promise<string> => {
      const { parts } = await second.call<StatusResponse>("GET", "/api/v1/status");
      return parts
        .filter(({ name }) => name === "heads")
        .map(({ state, detail }) => `${state}: ${detail}`)
        .join();
    };
    renameSync(store, away);
    symlinkSync(`${away}.unmounted`, store);
    await reports(first, /head2: .*images is a link whose target does not exist/);
    assert.match(await part(), /^degraded: .*images is a link whose target does not exist/);
    assert.ok(hasVersion(first, versions[1]));
    rmSync(store);
    renameSync(away, store);
    await wait("the end of the problem", async () => !(await part()).includes("is a link"));
  });
});
