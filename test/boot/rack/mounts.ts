import assert from "node:assert/strict";
import { chownSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { type BootLab, checkout, eventually } from "../../support/lab/boot-lab.ts";
import { longTest } from "../../support/general/long-test.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const uid = 2001;

/** Registers the tests of exports and shared directories. The lab must have n001 and n002 up. */
export function testMounts({ paths, on, why }: BootLab): void {
  const directory = join(paths.home, "mounts-test");
  const asUser = (node: string, script: string): Promise<string> =>
    on(
      node,
      `cd /home/mounts-test && setpriv --reuid ${uid} --regid ${uid} --clear-groups sh -c '${script}'`,
    );

  test("nodes mount the lab's /home, and jobs in it go to other nodes", async () => {
    mkdirSync(directory);
    chownSync(directory, uid, uid);
    assert.match(
      await on("n002", "grep ' /home ' /proc/mounts"),
      /provision-lab.*\/home \/home nfs4 rw,nosuid.*acdirmax=1/,
    );
    // Six jobs overload the only CPU of n001 even if n002 seems much slower or busier, as it may under emulation.
    const job = 'mexec --verbose sh -c "hostname >ran-on-\\$(hostname); sleep 5" 2>&1';
    let reasons = "";
    await eventually(
      "a job runs on n002",
      300,
      async () => {
        reasons = await asUser("n001", `for i in 1 2 3 4 5 6; do ${job} & done; wait`);
        return existsSync(join(directory, "ran-on-n002")) || undefined;
      },
      async () => `${reasons}\n${await asUser("n001", "mexec --why 2>&1")}`,
    );
  });

  test("a job from the head runs in the head's path of an export", async () => {
    writeFileSync(join(directory, "input"), "from the head");
    const socket = join(dirname(paths.socket), "agent.sock");
    const mexec = join(dirname(paths.socket), "native/bin/mexec");
    const env = { PROVISION_AGENT_SOCKET: socket };
    const script = `pwd -P; cat ${directory}/input`;
    const options = { cwd: directory, env, uid, gid: uid };
    const { stdout } = await execa(mexec, ["-n", "n002", "sh", "-c", script], options);
    assert.equal(stdout, `${directory}\nfrom the head`);
    assert.match((await execa(join(checkout, "scripts/mon"), ["--once"], { env })).stdout, /n001.*n002/);
    await on("n002", `umount ${paths.home} ${paths.shared}`);
    rmSync(directory, { recursive: true });
  });

  longTest(
    "a broken mount is shown by why with its error, until it can be mounted",
    timeLimit(1800),
    async () => {
      const line = `10.77.0.1:${paths.home}/later /mnt nfs vers=4.1,retry=0,nofail,x-provision.optional 0 0`;
      const findings = async (): Promise<string> => (await why("n001")).findings.join("\n");
      await on(
        "n001",
        `echo '${line}' >>/etc/fstab; systemctl daemon-reload; systemctl start mnt.mount; true`,
      );
      await eventually("the error is shown", 300, async () =>
        /mount \/mnt: not mounted: .*No such file/.test(await findings()) ? true : undefined,
      );
      mkdirSync(join(paths.home, "later"));
      await eventually("it is mounted", 300, async () =>
        (await findings()).includes("/mnt") ? undefined : true,
      );
      await on("n001", "sed -i '\\| /mnt |d' /etc/fstab; umount /mnt; systemctl daemon-reload");
      rmSync(join(paths.home, "later"), { recursive: true });
    },
  );
}
