import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { execa } from "execa";
import { createRack, type Rack } from "../support/network/netns.ts";
import type { Bench } from "./measuring.ts";
import { ProcessorShares } from "./processor-share.ts";

/** A machine with its own Linux kernel and one CPU. */
export type Guest = {
  id: number;
  address: string;
  /** Runs a bash script as root, and returns its output. A guest runs one script at a time. Throws if a command fails. */
  run: (script: string) => Promise<string>;
};

export type GuestOptions = {
  count: number;
  /** Directories of this machine that the guests can read at the same path, besides /usr and /etc. */
  visible: readonly string[];
  /** The image file that the first guest gets as /dev/ubda. Its changes go to another file. */
  disk: string;
};

export type Guests = {
  all: readonly Guest[];
  /** Limits each guest to this share of a processor. */
  limit: (share: number) => void;
  stop: () => Promise<void>;
};

const statusMark = "script ended with status ";
const scriptLimitMs = 900_000;

/** Starts guests of User-mode Linux on one bridge. They need no virtualization, and run this machine's programs. */
export async function startGuests(bench: Bench, options: GuestOptions): Promise<Guests> {
  const { root } = await bench.rivals.get("user-mode-linux");
  const directory = bench.workplace.scratch("guests");
  const visible = ["/usr", "/etc", directory, root, ...options.visible];
  writeFileSync(join(directory, "init"), initScript(root, visible), { mode: 0o755 });
  const shares = new ProcessorShares();
  const rack = await createRack({ clients: [] });
  const exits: Promise<unknown>[] = [];
  const stop = async (): Promise<void> => {
    await rack.dispose();
    await Promise.all(exits);
    shares.dispose();
  };
  try {
    const all: Guest[] = [];
    for (let id = 1; id <= options.count; id += 1) {
      const kernel = [
        join(root, "usr/bin/linux.uml"),
        ...(id === 1 ? [`ubd0=${directory}/changes,${options.disk}`] : []),
      ];
      const { guest, exit } = await boot(rack, id, kernel, directory, shares.make(`guest-${id}`));
      exits.push(exit);
      all.push(guest);
    }
    return { all, limit: (share) => shares.set(share), stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Returns the lines of a script that wait for a condition. After five minutes, they fail with the end of a log. */
export function waitInGuest(condition: string, log: string): string {
  return `SECONDS=0; until ${condition}; do [ $SECONDS -lt 300 ] || { tail -5 ${log}; exit 1; }; sleep 1; done`;
}

/** The root becomes a tmpfs, because the kernel's NFS server cannot export anything below a root on hostfs. */
function initScript(umlPackage: string, visible: readonly string[]): string {
  return `#!/bin/bash -e
export PATH=/usr/sbin:/usr/bin
mount -t tmpfs -o mode=755 root /mnt
cd /mnt
mkdir -p proc sys dev run srv host var/lib/nfs modules/lib
mkdir -m 1777 tmp
ln -s usr/bin usr/sbin usr/lib usr/lib64 .
ln -s ../run var/run
ln -s ${umlPackage}/usr/lib/uml/modules modules/lib/modules
mount -t proc proc proc
mount -t sysfs sys sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t devtmpfs dev dev
for directory in ${visible.join(" ")}; do mkdir -p ".$directory"; mount --bind "$directory" ".$directory"; done
pivot_root . host
export MODPROBE_OPTIONS="-d /modules"
stty -echo
set +e
echo "${statusMark}0"
while read -r script; do
  bash -e -o pipefail "$script" </dev/null >/run/output 2>&1
  status=$?
  cat /run/output
  rm /run/output
  printf '\\n${statusMark}%s\\n' $status
done
`;
}

async function boot(
  rack: Rack,
  id: number,
  kernel: readonly string[],
  directory: string,
  group: string,
): Promise<{ guest: Guest; exit: Promise<unknown> }> {
  const tap = `tap${id}`;
  await rack.exec(rack.head, ["ip", "tuntap", "add", tap, "mode", "tap"]);
  await rack.exec(rack.head, ["ip", "link", "set", tap, "master", rack.head.device, "up"]);
  const own = join(directory, String(id));
  mkdirSync(own);
  const machine = `mem=768M uml_dir=${own} vec0:transport=tap,ifname=${tap},depth=128,gro=1 con=null con0=fd:0,fd:1`;
  const system = `root=/dev/root rootfstype=hostfs ro quiet init=${join(directory, "init")}`;
  // A guest switches between its kernel and its programs at each system call, which is fastest on one core.
  const enter = `echo $$ >${group}; exec taskset -c ${id % 2} nsenter --net=/run/netns/${rack.head.namespace} "$@"`;
  const words = [...kernel, ...`${machine} ${system}`.split(" ")];
  // The kernel signals its whole process group when it ends.
  const exit = execa("sh", ["-c", `${enter} 2>&1`, "sh", ...words], {
    detached: true,
    reject: false,
    buffer: false,
  });
  const lines = createInterface({ input: exit.stdout })[Symbol.asyncIterator]();
  const output = async (): Promise<string> => {
    const timer = setTimeout(() => exit.kill("SIGKILL"), scriptLimitMs);
    const read: string[] = [];
    let line = await lines.next();
    for (; line.done !== true && !line.value.startsWith(statusMark); line = await lines.next())
      if (line.value !== "") read.push(line.value);
    clearTimeout(timer);
    if (line.value === `${statusMark}0`) return read.join("\n");
    const what = line.done === true ? `guest ${id} has stopped` : `a command failed in guest ${id}`;
    throw new Error(`${what}: ${read.slice(-8).join("; ")}`);
  };
  let scripts = 0;
  const run = (script: string): Promise<string> => {
    scripts += 1;
    const file = join(own, `${scripts}.sh`);
    writeFileSync(file, script);
    exit.stdin.write(`${file}\n`);
    return output();
  };
  await output();
  const address = `10.77.0.${id + 10}`;
  await run(`hostname guest${id}
ip link set lo up
ip address add ${address}/24 brd + dev vec0
ip link set vec0 up`);
  return { guest: { id, address, run }, exit };
}
