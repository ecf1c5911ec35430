import assert from "node:assert/strict";
import { execa } from "execa";
import { eventually } from "./boot-lab.ts";

export type UncachedReads = {
  /** Waits for a whole round that starts from now on, and checks the results of all rounds so far. */
  check: () => Promise<void>;
};

const checksum = "cat usr/sbin/dropbear usr/lib/*-linux-gnu/lib[a-c]* | md5sum";

/** Starts a job on a busybox node that drops its caches and reads files of its root, again and again. `root` is the image's tree. */
export async function startUncachedReads(
  onNode: (script: string) => Promise<string>,
  root: string,
): Promise<UncachedReads> {
  const { stdout: expected } = await execa("sh", ["-c", checksum], { cwd: root, env: { LC_ALL: "C" } });
  const job = `cd /; while :; do echo 3 > /proc/sys/vm/drop_caches; ${checksum}; done`;
  await onNode(`setsid sh -c '${job}' > /tmp/rounds 2>&1 < /dev/null &`);
  const rounds = async (): Promise<string[]> => (await onNode("cat /tmp/rounds")).split("\n").filter(Boolean);
  return {
    check: async () => {
      const { length } = await rounds();
      const all = await eventually("the job goes on", 120, () =>
        rounds().then((now) => (now.length >= length + 2 ? now : undefined)),
      );
      assert.deepEqual([...new Set(all)], [expected]);
    },
  };
}
