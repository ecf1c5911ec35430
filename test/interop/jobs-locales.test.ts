import assert from "node:assert/strict";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { localeChecks } from "../../server/admin/doctor/locale-check.ts";
import type { ContributedFile } from "../../server/nodes/overlay/files/file-sources.ts";
import { Locales } from "../../server/nodes/overlay/locales.ts";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { until } from "../support/general/until.ts";

/**
 * n001 stands for a head with en_US.UTF-8 in its archive. n002 has the files of the overlay, and n003 has only C.UTF-8. Needs root, a C
 * compiler, make and the sources for localedef.
 */
let cluster: ClusterRack;
const rootOf = (name: number | string): string => join(cluster.place, `root-${name}`);
const mountsOf = (id: number): string => `mount --bind ${rootOf(id)}/usr/lib/locale /usr/lib/locale`;

const roots = `
  umask 022
  for id in 1 2 3 other; do mkdir -p root-$id/usr/lib/locale root-$id/etc; cp -a /usr/lib/locale/C.utf8 root-$id/usr/lib/locale; done
  localedef -i en_US -f UTF-8 ./en_US.utf8; localedef --prefix root-1 --add-to-archive en_US.utf8
  mv en_US.utf8 root-1/usr/lib/locale/en_IN
  cp -a root-1/usr/lib/locale/en_IN root-1/usr/lib/locale/en_NZ.utf8; cp -a /usr/lib/locale/C.utf8 root-2/usr/lib/locale/en_NZ.utf8
  printf '#LANG=C\\nLANG="en_US.UTF-8"\\nLC_TIME=en_IN.UTF-8\\n' >root-1/etc/locale.conf
  printf o | dd of=root-other/usr/lib/locale/C.utf8/LC_TIME bs=1 seek=4 conv=notrunc
  printf 'Date\\ncherry\\né\\n' >shared/words`;

async function overlay(
  key: string | undefined,
  image: string,
  setting?: string,
): Promise<readonly ContributedFile[]> {
  return (await new Locales(key, rootOf(1)).sourceFor(setting, image)).of()?.files ?? [];
}

before(async () => {
  cluster = await createClusterRack(3);
  await execa("sh", ["-ec", roots], { cwd: cluster.place });
  for (const { path, content, link } of await overlay("head", rootOf(2))) {
    const file = join(rootOf(2), path);
    mkdirSync(dirname(file), { recursive: true });
    if (link === undefined) writeFileSync(file, content);
    else symlinkSync(link, file);
  }
  for (const id of [1, 2, 3]) cluster.start(id, "/dev/null", mountsOf(id));
  for (const node of ["n002", "n003"])
    await until(
      `${node} runs a job`,
      async () => (await cluster.run(1, "mexec", ["-Nn", node, "true"])).exitCode === 0,
    );
});

after(() => cluster.dispose());

function atHome(script: string) {
  const env = {
    ...cluster.command(1, "mexec").env,
    PATH: `/usr/bin:/bin:${cluster.place}`,
    LANG: "en_US.UTF-8",
    MPMAKE_NODE_SHELL: join(cluster.place, "native/mpmake/sh"),
  };
  const user = "setpriv --reuid 64001 --regid 64001 --clear-groups";
  const argv = ["--mount", "sh", "-ec", `${mountsOf(1)}; exec ${user} sh -c "$0"`, script];
  return execa("unshare", argv, { env, extendEnv: false, cwd: cluster.shared, stdin: "ignore" });
}

const work = "sort words; wc -m <words";
const right = "cherry\nDate\né\n14";

test("a node with the overlay sorts and counts as the head does", async () => {
  for (const name of ["en_US.UTF-8", "en_IN.UTF-8"]) {
    const { stdout, stderr } = await atHome(`LANG=${name} mexec -n n002 sh -c '${work}'`);
    assert.deepEqual([stdout, stderr], [right, ""]);
  }
});

test("the overlay has each file once, and only what the image needs and can load", async () => {
  const files = await overlay("head", rootOf(3));
  assert.equal(files.filter(({ content }) => content.length > 1 << 20).length, 1);
  assert.equal(
    files.find(({ path }) => path === "/etc/locale.conf")?.content,
    "LANG=en_US.UTF-8\nLC_TIME=en_IN.UTF-8\n",
  );
  assert.deepEqual(await overlay("head", rootOf(2), "C.UTF-8"), []);
  assert.equal((await overlay(undefined, rootOf(3), "en_US.UTF-8")).length, 12);
  for (const [key, image] of [
    [undefined, 3],
    ["de_AT.UTF-8", 3],
    ["head", "other"],
    ["head", "without-glibc"],
  ] as const)
    assert.deepEqual(await overlay(key, rootOf(image)), [], `${key} ${image}`);
});

test("doctor recommends the key, and reports a locale that the head lacks", async () => {
  const advice = async (locale: string | undefined, head = 1): Promise<string> =>
    JSON.stringify(await localeChecks({ locale, file: "head.yaml" }, rootOf(head)));
  assert.match(await advice(undefined), /set locale to head/);
  assert.match(await advice("de_AT.UTF-8"), /not installed/);
  assert.deepEqual([await advice("head"), await advice(undefined, 3)], ["[]", "[]"]);
});

test("a user who names a node is warned if its locale differs", async () => {
  const missing = "en_US.UTF-8 is not installed on n003";
  for (const [line, warning] of Object.entries({
    "mexec -n n003 true": missing,
    "mexec --all true": missing,
    "echo true | mexec -n n003 --list -": missing,
    "LANG=C LC_ALL= LC_COLLATE=en_US.UTF-8 mexec -n n003 true": missing,
    "LANG=C mexec -n n003 sh -c 'LC_ALL=\"en_US.UTF-8\" true'": missing,
    "LANG=en_NZ.UTF-8 mexec -n n002 true": "has another version on n002",
    "LOCPATH=$PWD mexec -n n002 true": "is missing here, but installed on n002",
  }))
    assert.ok((await atHome(line)).stderr.includes(warning), line);
  for (const variables of ["LC_ALL=C.UTF-8", "LANG=xx_XX.UTF-8", "LANG=C LC_TERMINAL=en_IN"])
    assert.equal((await atHome(`${variables} mexec -n n003 true`)).stderr, "", variables);
});

test("jobs and tasks avoid a node without their locale, and --why gives the reason", async () => {
  const { stdout } = await atHome(
    `yes 'sleep 0.3; ${work}' | head -9 | mexec --list - -j9 -o results; cat results/logs/*`,
  );
  assert.equal(stdout, Array<string>(9).fill(right).join("\n"));
  const busy = 'for i in 1 2 3; do jobs="$jobs $(mexec -d -n n001 sleep 900)"; done';
  const why = await atHome(`${busy}; LANG=en_NZ.UTF-8 mexec --why; mkill $jobs`);
  assert.match(why.stdout, /the locale en_NZ.UTF-8 is not installed on n003/);
});

test("mpmake accepts a node that stores the locale in other files", async () => {
  writeFileSync(join(cluster.shared, "Makefile"), `all: a b c d\na b c d:\n\t@(${work}) >$@\n`);
  const { stdout, stderr } = await atHome("mpmake --force-remote --summary; cat a b c d");
  assert.equal(stdout, Array<string>(4).fill(right).join("\n"));
  assert.match(stderr, /[1-4] on other nodes/);
  assert.doesNotMatch(stderr, /discarded/);
});
