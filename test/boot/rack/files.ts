import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { before, test } from "node:test";
import { execa } from "execa";
import { type BootLab, eventually } from "../../support/lab/boot-lab.ts";
import { longTest } from "../../support/general/long-test.ts";
import {
  asUserIn,
  createPrivateDirectory,
  installSameFiles,
  tools,
  uid,
} from "../../support/jobs/same-files.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const home = "/home/files";
const rightRounds = "0 files missing, 0 old sizes, 0 stale builds";
const basicCases = ["job-writes", "caller-writes", "unsent"];
const furtherCases = ["new-directory", "data-stays-cached", "detached", "all"];
const allOk = (cases: readonly string[]): string => cases.map((name) => `${name} ok`).join("\n");

/** Makes n002 a file server with the kernel's NFS server and the head's export options. Its disk is small enough to fill. */
const startKernelServer = `set -e
mkdir -p /srv/disk; mount -t tmpfs -o size=24M disk /srv/disk
install -d -m 755 /srv/disk/export; install -d -m 700 -o ${uid} -g ${uid} /srv/disk/export/files
modprobe nfsd; mountpoint -q /proc/fs/nfsd || mount -t nfsd nfsd /proc/fs/nfsd
mkdir -p /var/lib/nfs; touch /var/lib/nfs/etab
exportfs -o rw,sync,root_squash,subtree_check,fsid=0 10.77.0.0/24:/srv/disk
rpc.mountd --no-nfs-version 3
rpc.nfsd --no-nfs-version 3 --grace-time 10 4`;
const stopKernelServer = "rpc.nfsd 0; exportfs -ua; pkill -x rpc.mountd; umount -l /srv/disk";

/** Registers the tests that a job and its caller see the same files. The lab must have n001 and n002 up. */
export function testFiles(lab: BootLab): void {
  const { paths, on } = lab;
  const run = (directory: string, script: string): Promise<string> => on("n001", asUserIn(directory, script));
  const onBoth = (script: string): Promise<string[]> => Promise.all([on("n001", script), on("n002", script)]);
  const waitForJobs = (directory: string): Promise<true> =>
    eventually(`n002 runs a job in ${directory} without a warning`, 120, async () =>
      (await run(directory, "mexec -n n002 true || echo failed")) === "" ? true : undefined,
    );

  /** Runs `use` in a mount that caches for ten minutes, so that a slow machine cannot pass by waiting. */
  async function inCachedMount(source: string, use: (directory: string) => Promise<void>): Promise<void> {
    const options = "vers=4.1,nosuid,nodev,actimeo=600,nocto";
    await onBoth(`mkdir -p /srv/cached && mount -t nfs4 -o ${options} ${source} /srv/cached`);
    try {
      const mounted = await onBoth("grep /srv/cached /proc/mounts");
      await waitForJobs("/srv/cached/files");
      await use("/srv/cached/files");
      assert.deepEqual(await onBoth("grep /srv/cached /proc/mounts"), mounted, "the options are unchanged");
    } finally {
      await onBoth("umount -l /srv/cached");
    }
  }
  const withGanesha = (use: (directory: string) => Promise<void>): Promise<void> =>
    inCachedMount(`10.77.0.1:${paths.home}`, use);
  const checkCases = async (directory: string, cases: readonly string[], environment = ""): Promise<void> =>
    assert.equal(
      await run(directory, `${environment} ${tools}/cases.sh n002 ${cases.join(" ")}`),
      allOk(cases),
    );

  before(async () => {
    await installSameFiles(lab);
    createPrivateDirectory(join(paths.home, "files"));
    await waitForJobs(home);
  });

  test("a user who edits on one node and builds on another gets current files", async () => {
    assert.equal(await run(home, `${tools}/rounds.sh n002 10`), rightRounds);
  });

  test("concurrent recipe lines on a busy node get current files", async () => {
    assert.equal(await run(home, `${tools}/lines.sh n002 4`), "all lines saw current files");
  });

  longTest(
    "a job and its caller see each other's changes, also to files that are in use",
    timeLimit(1800),
    async () => {
      await withGanesha((directory) => checkCases(directory, basicCases));
    },
  );

  longTest(
    "a job sees what its caller on the head has written to the export directly",
    timeLimit(1800),
    async () => {
      const runtime = dirname(paths.socket);
      const env = {
        PROVISION_AGENT_SOCKET: join(runtime, "agent.sock"),
        PATH: `${join(runtime, "native/bin")}:/usr/bin:/bin`,
        LC_ALL: "C",
      };
      const options = { cwd: join(paths.home, "files"), env, extendEnv: false, uid, gid: uid, reject: false };
      await eventually("n002 runs a job of the head", 120, async () =>
        (await execa("mexec", ["-n", "n002", "true"], options)).failed ? undefined : true,
      );
      const cases = ["caller-writes", "new-directory"];
      const { stdout } = await execa(join(paths.shared, "same-files/cases.sh"), ["n002", ...cases], options);
      assert.equal(stdout, allOk(cases));
    },
  );

  longTest("files are current with the kernel's NFS server", timeLimit(3600), async (t) => {
    await on("n002", startKernelServer);
    t.after(() => on("n002", stopKernelServer));
    await inCachedMount("10.77.0.12:/export", async (directory) => {
      assert.equal(await run(directory, `${tools}/rounds.sh n002 10`), rightRounds);
      assert.equal(await run(directory, `${tools}/lines.sh n002 10`), "all lines saw current files");
      await checkCases(directory, [...basicCases, ...furtherCases]);

      await t.test("a write that the server refuses fails the job, or keeps it from starting", async () => {
        // The server fills its own disk. A client would send the accepted data again after each refusal, even after the unmount.
        await on("n002", "cat /dev/zero >/srv/disk/filler; true");
        await run(directory, "head -c 1M /dev/zero >full; true");
        assert.equal(await run(directory, "mexec -n n002 true; echo $?"), "0");
        assert.match(
          await run(directory, "mexec -n n002 sh -c 'echo text >refused'; echo $?"),
          /^mexec: n002: the server of \/srv\/cached refused a write: No space left.*\n255$/,
        );
        const write = `: >open; holder=$(${tools}/hold-file write open)`;
        assert.match(
          await run(directory, `${write}; mexec -n n002 echo ran; echo $?; kill $holder; rm full`),
          /^mexec: a file that you have open is incomplete.*\n255$/,
        );
        await on("n002", "rm /srv/disk/filler");
      });

      await t.test("jobs in other directories go on, with a warning, while the server is away", async () => {
        await on("n002", "rpc.nfsd 0");
        try {
          const output = await run(home, "mexec -n n002 sh -c 'echo ran >away'; cat away");
          assert.match(
            output,
            /files in \/srv\/cached may be out of date: its server does not respond\nran$/,
          );
        } finally {
          await on("n002", "rpc.nfsd --no-nfs-version 3 --grace-time 10 4");
        }
        await waitForJobs(directory);
      });
    });
    // Data that is still unsent when the server stops would keep the node from shutting down.
    await eventually("the nodes have released the server", 120, async () =>
      (await onBoth("cat /proc/fs/nfsfs/servers")).join().includes("10.77.0.12") ? undefined : true,
    );
  });

  longTest("files are current in several mounts, and after every kind of job", timeLimit(1800), () =>
    withGanesha(async (directory) => {
      await checkCases(directory, furtherCases, `SECOND_MOUNT=${home}`);
      const job = "mexec -n n002 sh -c 'echo written >lost; touch /tmp/has-written; sleep 600'";
      const result = run(directory, `[ -e lost ] || ${job} 2>/dev/null; echo $?; cat lost`);
      const mexecd = "pgrep -P $(systemctl show -p MainPID --value provision-agent) -f ^mexecd";
      await on("n002", `until rm /tmp/has-written; do sleep 1; done; kill -KILL $(${mexecd})`);
      assert.equal(await result, "255\nwritten");
      await waitForJobs(directory);
    }),
  );
}
