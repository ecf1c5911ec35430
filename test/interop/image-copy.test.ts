import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { execa } from "execa";
import { receiveVersion, sendVersion } from "../../server/standby/mirror/image-copy.ts";
import { writeImageVersions } from "../support/images/image-versions.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

const image = { name: "debian-13", version: "20260101-00000001" };

const fill = `cd rootfs
head -c 300000 /dev/urandom > ping && ln ping ../linked && ln -s /etc/passwd link && mknod null c 1 3 && mkfifo pipe
touch "$(printf 'a\\nb\\377')" su && chown -h 4242:4343 su link && chmod 4750 su && chown 7:7 ping && chmod 1777 usr
setcap cap_net_raw+ep ping && touch -d @1.5 ping && touch -d '+1 year' su`;

const describe = `find . -printf '%p %y %m %U:%G %n %l\\n' | LC_ALL=C sort; cd rootfs
stat -c '%t:%T %y' null ping su; getcap ping; sha256sum ping`;

async function scene(t: TestContext) {
  const [source, target] = [temporaryDirectory(t), temporaryDirectory(t)];
  const shell = async (store: string, script: string): Promise<string> =>
    (await execa("sh", ["-ec", script], { cwd: join(store, image.name, image.version) })).stdout;
  writeImageVersions(source, [image.version]);
  await shell(source, `chmod 600 initrd.img; ${fill}`);
  const output = new PassThrough();
  const [archive] = await Promise.all([buffer(output), sendVersion(source, image, output)]);
  const manifest = readFileSync(join(source, image.name, image.version, "manifest.json"));
  const receive = (bytes: Buffer, expected = manifest): Promise<void> =>
    receiveVersion(target, {
      manifest: expected,
      open: async () => Readable.from([bytes]),
      onProgress: () => undefined,
      signal: new AbortController().signal,
    });
  const left = (): string[] => readdirSync(target, { recursive: true, encoding: "utf8" });
  return { source, target, shell, archive, manifest, receive, left };
}

test("a copy keeps owners, modes, times, links, devices and capabilities, and replaces another build", async (t) => {
  const { source, target, shell, archive, receive } = await scene(t);
  writeImageVersions(target, [image.version]);
  writeFileSync(join(target, image.name, image.version, "rootfs/other-build"), "");
  await receive(archive);
  assert.match(await shell(target, describe), /cap_net_raw/);
  assert.equal(await shell(target, describe), await shell(source, describe));
});

test("an interrupted copy, another build and a version that does not fit leave nothing", async (t) => {
  const { archive, manifest, receive, left } = await scene(t);
  const changed = (fields: object): Buffer =>
    Buffer.from(JSON.stringify({ ...JSON.parse(String(manifest)), ...fields }));
  await assert.rejects(receive(archive.subarray(0, 200_000)), /interrupted/);
  await assert.rejects(receive(archive, changed({ rootDigest: "other" })), /different build/);
  await assert.rejects(receive(archive, changed({ bytes: 2 ** 50 })), /free, but the copy needs/);
  assert.deepEqual(left(), [image.name]);
});

test("only versions are sent", async (t) => {
  const { source } = await scene(t);
  for (const name of ["other", `../${source.split("/").at(-1)}/${image.name}`])
    await assert.rejects(sendVersion(source, { ...image, name }, new PassThrough()), { code: "not-found" });
});
