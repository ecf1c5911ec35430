import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { lstatSync, readFileSync, readlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { entriesBelow } from "../../../server/nodes/image/walk.ts";
import { seededRandom } from "../general/seed.ts";
import { service, type SmallImage } from "./small-image.ts";

// Generates an administrator's work on the image `work`, and compares the store with a model of what the manual promises.

/** What a version must have. `notes` is a file that shells append to, and `hasDriver` a module that one has installed without DKMS. */
type Contents = { packages: string[]; notes: string; hasDriver: boolean };

const services = ["cache", "database", "exporter", "mailer", "munge"];

const unedited = { notes: "first", hasDriver: false };

/** Returns a checksum of everything in a version's directory. `digests` has those of the files that have been read already. */
function fingerprint(directory: string, digests: Map<number, string>): string {
  const lines = entriesBelow(directory).map(({ name }) => {
    const file = join(directory, name);
    const stat = lstatSync(file);
    if (stat.isFile() && !digests.has(stat.ino)) digests.set(stat.ino, hash("md5", readFileSync(file)));
    const content = stat.isSymbolicLink() ? readlinkSync(file) : stat.isFile() && digests.get(stat.ino);
    return [name, stat.mode, stat.uid, stat.gid, stat.mtimeMs, content].join();
  });
  return hash("md5", lines.join("\n"));
}

/** Runs `count` steps, and returns their descriptions. @throws Error with the steps up to the first violation */
export async function runImageCampaign(small: SmallImage, seed: number, count: number): Promise<string[]> {
  const random = seededRandom(seed);
  const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(random() * items.length)];
  const { catalog, library } = small;
  const steps: string[] = [];
  /** The versions of `work`, the oldest first. */
  const contents = new Map<string, Contents>();
  const tags = new Map<string, string>();
  const wayBack: string[] = [];
  const withdrawn = new Set<string>();
  const fingerprints = new Map<string, string>();
  const accounts = new Map<string, Map<string, string>>();
  const released = new Map(services.map((name) => [name, 1]));
  let kernel = 1;

  const age = (version: string): number => [...contents.keys()].indexOf(version);
  const moveTag = (tag: string, version: string, isByHand: boolean): void => {
    const former = tags.get(tag);
    tags.set(tag, version);
    withdrawn.delete(version);
    if (former === undefined || former === version) return;
    if (tag === "current") wayBack.push(former);
    if (isByHand && age(version) < age(former) && ![...tags.values()].includes(former)) withdrawn.add(former);
  };
  /** A build continues from the newer of the current version and the one that has its tag. */
  const newerOf = (tag: string): string =>
    [tags.get("current"), tags.get(tag)].filter(Boolean).toSorted((left, right) => age(right) - age(left))[0];
  const sourceOf = (tag: string): Contents => contents.get(newerOf(tag));

  const create = async (words: string, tag: string, expected: Contents, input = ""): Promise<boolean> => {
    steps.push(`${words} --tag ${tag} ${input}`);
    const before = catalog.find("work");
    const hadDriver = contents.get(before?.version)?.hasDriver === true;
    const source = words.includes("--update") ? small.find(`work@${newerOf(tag)}`) : undefined;
    const { exitCode, stderr } = await small.run(`${words} --tag ${tag}`, input);
    if (exitCode !== 0) {
      const hadEdits =
        before?.source?.startsWith("shell in ") === true && /^build-image (?!.*--update)/.test(words);
      const isHeld = (hadDriver && /acme/.test(stderr)) || (hadEdits && /shell-image made/.test(stderr));
      assert.ok(tag === "current" && isHeld, stderr);
      // A later build can reuse the held version, which then has the age of this step.
      for (const { name, version } of catalog.list())
        if (name === "work" && !contents.has(version)) contents.set(version, expected);
      return false;
    }
    const { version, kernelVersion } = small.find(`work:${tag}`);
    if (
      hadDriver &&
      kernelVersion !== before.kernelVersion &&
      (source !== undefined || !expected.hasDriver)
    ) {
      assert.notEqual(tag, "current", "a version without the driver has become current");
      assert.match(stderr, /acme/);
    }
    assert.ok(!withdrawn.has(version), `the withdrawn version ${version} is back`);
    if (source !== undefined) assert.equal(kernelVersion, `6.1.${kernel}`);
    const hasDriver = expected.hasDriver && (source === undefined || source.kernelVersion === kernelVersion);
    contents.set(version, { ...expected, hasDriver });
    moveTag(tag, version, false);
    return true;
  };

  const actions: Record<string, (tag: string) => unknown> = {
    async addOrRemove(tag) {
      const [name, { packages }] = [pick(services), sourceOf(tag)];
      const isThere = packages.includes(name);
      const now = isThere ? packages.filter((each) => each !== name) : [...packages, name];
      await create(`build-image work --${isThere ? "remove-" : ""}package ${name}`, tag, {
        ...unedited,
        packages: now,
      });
    },
    build: (tag) => create("build-image work", tag, { ...unedited, packages: sourceOf(tag).packages }),
    async shell(tag) {
      const original = contents.get(tags.get("current"));
      const [line, addsDriver] = [`step-${steps.length}`, random() < 0.4];
      const install =
        "install -D /lib/modules/$KERNEL_VERSION/kernel/*/*/*/crc8.ko.xz /lib/modules/$KERNEL_VERSION/updates/acme.ko.xz";
      const script = `echo ${line} >>/opt/notes${addsDriver ? `; KERNEL_VERSION=${small.find("work").kernelVersion}; ${install}` : ""}`;
      const edited = { notes: `${original.notes}\n${line}`, hasDriver: original.hasDriver || addsDriver };
      await create("shell-image work --yes", tag, { ...original, ...edited }, script);
    },
    async update(tag) {
      const name = pick(services);
      if (random() < 0.6)
        await small.publish(service(name, String(released.set(name, released.get(name) + 1).get(name))));
      if (random() < 0.4) await small.publishKernel(`6.1.${(kernel += 1)}`);
      const source = sourceOf(tag);
      if (!(await create("build-image work --update", tag, source))) return;
      for (const each of source.packages)
        assert.equal(await small.read(`work:${tag}`, `usr/bin/${each}`), String(released.get(each)));
    },
    promote(tag) {
      const from = tag === "current" && tags.has("canary") ? "canary" : "current";
      const to = from === "canary" ? "current" : "canary";
      steps.push(`promote-image work:${from} --tag ${to} --force`);
      library.promote(`work:${from}`, to, false, { force: true });
      moveTag(to, tags.get(from), true);
    },
    rollback() {
      const index = wayBack.findLastIndex(
        (each) => each !== tags.get("current") && catalog.find(`work@${each}`),
      );
      if (index === -1) return;
      steps.push("rollback-image work");
      library.rollback("work", "current", false);
      const [former, target] = [tags.get("current"), wayBack[index]];
      moveTag("current", target, true);
      if (![...tags.values()].includes(former)) withdrawn.add(former);
      wayBack.length = index;
    },
    async collect() {
      const keep = pick([0, 0, 2]);
      steps.push(`collect-images --keep ${keep}`);
      await library.collect(undefined, keep, false);
      for (const version of [...contents.keys()].filter(
        (each) => catalog.find(`work@${each}`) === undefined,
      )) {
        // A later version can get the name of a removed one.
        for (const table of [contents, withdrawn, accounts]) table.delete(version);
        for (let index = wayBack.indexOf(version); index !== -1; index = wayBack.indexOf(version))
          wayBack.splice(index, 1);
      }
    },
  };

  const judge = async (): Promise<void> => {
    const digests = new Map<number, string>();
    const stored = new Map(catalog.list().map(({ root }) => [root, fingerprint(dirname(root), digests)]));
    for (const [root, value] of stored)
      assert.equal(value, fingerprints.get(root) ?? value, `${root} has changed`);
    fingerprints.clear();
    for (const entry of stored) fingerprints.set(...entry);
    for (const [tag, version] of tags) {
      const [reference, expected] = [`work:${tag}`, contents.get(version)];
      const image = small.find(reference);
      assert.equal(image.version, version, `${reference} has moved`);
      assert.equal(await small.read(reference, "opt/notes"), expected.notes);
      const modules = await small.list(reference, `usr/lib/modules/${image.kernelVersion}`);
      assert.deepEqual([/crc8/.test(modules), /acme/.test(modules)], [true, expected.hasDriver]);
      const [passwd, state] = [
        await small.read(reference, "etc/passwd"),
        await small.list(reference, "var/lib"),
      ];
      const ids = [...passwd.matchAll(/^(\w+):x:(\d+):(\d+)/gm)].filter(([, name]) =>
        services.includes(name),
      );
      assert.deepEqual(new Set(ids.map(([, name]) => name)), new Set(expected.packages));
      for (const [, name, uid, gid] of ids)
        assert.match(state, new RegExp(` ${uid}/${gid} .*/var/lib/${name}$`, "m"));
      accounts.set(version, new Map(ids.map(([, name, uid, gid]) => [name, `${uid}:${gid}`])));
    }
    const pairs = new Set([...accounts.values()].flatMap((ids) => [...ids].map((pair) => pair.join(" "))));
    for (const column of [0, 1]) {
      const values = new Set([...pairs].map((pair) => pair.split(" ")[column]));
      assert.equal(values.size, pairs.size, `the stored versions disagree on IDs: ${[...pairs].join(", ")}`);
    }
  };

  const weighted =
    "addOrRemove addOrRemove addOrRemove build shell shell update update promote promote rollback collect";
  try {
    for (const name of services) await small.publish(service(name));
    await small.must(`import-image small ${small.tree}`);
    await create("build-image work --from small --package database", "current", {
      ...unedited,
      packages: ["database"],
    });
    while (steps.length < count) {
      await judge();
      await actions[pick(weighted.split(" "))](pick(["current", "canary"]));
    }
    await judge();
  } catch (error) {
    throw new Error(`seed ${seed}:\n${steps.join("\n")}`, { cause: error });
  }
  return steps;
}
