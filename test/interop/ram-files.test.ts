import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { tmpfsStore } from "../../agent/node/limits/ram-stores.ts";
import { jobFileProtection } from "../../server/nodes/overlay/files/job-files.ts";

/** Mounts a tmpfs of 4 MiB. */
function scene(t: TestContext, inodes = 100) {
  const parent = mkdtempSync("/tmp/ram-files-");
  const directory = join(parent, "tmp");
  chmodSync(parent, 0o1777);
  mkdirSync(directory);
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=4m,nr_inodes=${inodes},mode=1777`, "tmpfs", directory]);
  t.after(() => {
    execFileSync("umount", ["--recursive", directory]);
    rmSync(parent, { recursive: true });
  });
  const as = (uid: number, script: string): void =>
    void execFileSync("sh", ["-ec", script], { cwd: directory, uid, gid: uid });
  return { parent, directory, as, store: tmpfsStore(directory) };
}

test("a user's files are removed whatever their names and modes are, and no link is followed", async (t) => {
  const { parent, directory, as, store } = scene(t);
  as(0, "mkdir -m 1777 .X11-unix; touch of-root");
  as(2002, "touch of-other");
  as(
    2001,
    `mkdir ../kept; touch ../kept/file; chmod 400 ../kept/file; ln -s ../kept link
     mkdir -p closed/inner; ln -s ../../kept closed/link; head -c 1M /dev/zero >closed/inner/a; chmod 0 closed/inner closed
     head -c 1M /dev/zero >.X11-unix/b; touch -- -rf "$(printf 'new\\nline \\377')"`,
  );
  const holding = (await store.holdings()).find(({ uid }) => uid === 2001);
  assert.deepEqual([holding?.bytes, holding?.share], [2 ** 21, 0.5]);
  await holding?.remove();
  assert.deepEqual(readdirSync(directory, { recursive: true, encoding: "utf8" }).toSorted(), [
    ".X11-unix",
    "of-other",
    "of-root",
  ]);
  assert.equal(statSync(join(parent, "kept/file")).mode & 0o777, 0o400);
});

test("a user's share is that of the scarcer resource, and old dates do not hide a change", async (t) => {
  const { as, store } = scene(t);
  const startMs = Date.now() - 1000;
  as(2001, "touch $(seq 60)");
  as(2002, "head -c 4M /dev/zero >large; touch -d 2001-01-01 large");
  const holdings = (await store.holdings()).toSorted((left, right) => left.uid - right.uid);
  assert.deepEqual(
    holdings.map(({ share, changedAtMs }) => [share, changedAtMs > startMs]),
    [
      [0, true],
      [1, true],
    ],
  );
});

test("empty files count by their inodes", async (t) => {
  const { as, store } = scene(t);
  as(2001, "touch $(seq 95)");
  assert.ok(store.usedShare() >= 0.95);
  assert.equal((await store.holdings())[0]?.share, 0.95);
});

test("a user's directory with a mount in it is left alone", async (t) => {
  const { as, store } = scene(t);
  as(2001, "mkdir -p job/home; head -c 3M /dev/zero >job/large");
  as(0, "mount -t tmpfs tmpfs job/home");
  assert.deepEqual(await store.holdings(), []);
});

test("in a directory that several users share, each user's files are counted and removed separately", async (t) => {
  const { directory, as, store } = scene(t);
  as(2001, "mkdir -p cache/own; mkdir -m 777 cache/shared; head -c 1M /dev/zero >cache/own/a");
  as(2002, "head -c 2M /dev/zero >cache/shared/b");
  as(0, "touch cache/own/of-container; chown 100999 cache/own/of-container");
  const holdings = await store.holdings();
  assert.deepEqual(Object.fromEntries(holdings.map(({ uid, share }) => [uid, share])), {
    2001: 0.25,
    2002: 0.5,
  });
  const left = (): string[] => readdirSync(directory, { recursive: true, encoding: "utf8" });
  await holdings.find(({ uid }) => uid === 2001)?.remove();
  assert.deepEqual(left(), ["cache", "cache/shared", "cache/shared/b"]);
  await holdings.find(({ uid }) => uid === 2002)?.remove();
  assert.deepEqual(left(), ["cache", "cache/shared"]);
});

test("a file whose path is longer than PATH_MAX is counted and removed", async (t) => {
  const { directory, as, store } = scene(t, 1000);
  as(2001, `for each in $(seq 40); do mkdir ${"d".repeat(255)}; cd -P d*; done; head -c 3M /dev/zero >large`);
  const [holding] = await store.holdings();
  assert.equal(holding?.share, 0.75);
  await holding.remove();
  assert.deepEqual(readdirSync(directory), []);
});

test("System V objects count by their memory or their number, and are removed", () => {
  const script = `
    import { execFileSync } from "node:child_process";
    import { readFileSync, writeFileSync } from "node:fs";
    import { ipcStores } from "${join(import.meta.dirname, "../../agent/node/limits/ram-stores.ts")}";
    writeFileSync("/proc/sys/kernel/msgmni", "4");
    const perl = "$id = shmget(0, 8192, 0600); shmwrite($id, 'x', 0, 8192); ";
    execFileSync("sh", ["-ec", "ipcmk -S 1000; ipcmk -Q; ipcmk -Q; perl -e \\"$0\\"", perl], { uid: 2001 });
    const shares = [];
    for (const store of ipcStores((path) => readFileSync("/proc/" + path, "utf8"), 2 ** 17)) {
      const [{ uid, share, remove }] = await store.holdings();
      await remove();
      shares.push([uid, share, store.usedShare()]);
    }
    console.log(JSON.stringify(shares));`;
  const output = execFileSync("unshare", ["--ipc", process.execPath, "--input-type=module", "-e", script]);
  assert.deepEqual(JSON.parse(output.toString()), [
    [2001, 8192 / 2 ** 17, 0],
    [2001, 64_000 / 2 ** 17, 0],
    [2001, 0.5, 0],
  ]);
});

/** Runs the node's daily cleaning with this stand-in for squeue, and returns the old files that remain. User 2001 has a process. */
function filesAfterAgeing(squeue: string | undefined): string[] {
  const [keep] = jobFileProtection;
  const slurm = `mkdir /run/provision; touch /run/provision/slurmd; echo '${squeue}' >/usr/local/sbin/squeue; chmod +x /usr/local/sbin/*`;
  // A test cannot set the other times of a file, so the rule considers only the time of access.
  const script = `for each in /tmp /var/tmp /run /usr/local/sbin; do mount -t tmpfs tmpfs $each; done; cd /var/tmp; cat >keep
    ${squeue === undefined ? "" : slurm}
    echo 'q /tmp 1777 root root aA:10d' >tmp.conf
    for path in 2001 2002 prolog/2003; do mkdir -p /tmp/$path; touch -d '11 days ago' /tmp/$path/.old; chown -R \${path#*/} /tmp/$path; done
    mkfifo -m 666 started; setpriv --reuid 2001 sh -c 'echo >started; exec sleep infinity' & read -r _ <started
    if sh keep; then systemd-tmpfiles --clean $PWD/tmp.conf; fi; find /tmp -type f`;
  const isolated = ["--pid", "--fork", "--mount-proc", "sh", "-ec", script];
  const output = execFileSync("unshare", isolated, { input: keep?.content, encoding: "utf8" });
  return output.match(/\d+/g)?.toSorted() ?? [];
}

test("systemd-tmpfiles spares the old files of a user who has a process, and removes those of others", () => {
  assert.deepEqual(filesAfterAgeing(undefined), ["2001"]);
});

test("systemd-tmpfiles spares the files of a Slurm job without a process, and all files while Slurm does not respond", () => {
  assert.deepEqual(filesAfterAgeing("echo 2003"), ["2001", "2003"]);
  assert.deepEqual(filesAfterAgeing("exit 1"), ["2001", "2002", "2003"]);
});
