import { existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa, type ResultPromise } from "execa";
import type { Rack } from "../network/netns.ts";
import { createPrivateCgroup } from "../general/private-cgroup.ts";
import { until } from "../general/until.ts";

/** A root file system with systemd as process 1, in the network of a rack's head. It starts in a second, unlike a virtual machine. */
export type SystemdMachine = {
  /** Returns the words that run a command inside, in a network namespace of the rack. */
  enter: (namespace: string) => string[];
  /** Starts a shell script inside. Its result never rejects. */
  shell: (script: string) => ResultPromise;
  /** Runs a shell script inside, and returns its output. Rejects if a command in it fails. */
  run: (script: string) => Promise<string>;
  stop: () => Promise<void>;
};

// The machine shares the test machine's kernel. So it starts none of the usual units, and gets neither devices nor writable settings.
const boot = `tree=$1 directory=$2 ram=$2/ram root=$2/ram/root
  mount -t tmpfs none "$ram"; mkdir "$root" "$ram/upper" "$ram/work"
  mount -t overlay -o "lowerdir=$tree,upperdir=$ram/upper,workdir=$ram/work" none "$root"; cd "$root"
  rm -rf etc/systemd/system/* usr/lib/systemd/system/*.wants usr/lib/systemd/system/provision* usr/lib/systemd/system-generators
  rm -rf etc/fstab etc/provision usr/sbin/policy-rc.d
  mount -t proc none proc; mount -o bind,ro proc/sys proc/sys; mount -t sysfs -o ro none sys; mount -t cgroup2 none sys/fs/cgroup
  mount -t tmpfs -o mode=755 none run; mount -t tmpfs -o mode=755 none dev
  for device in null zero full random urandom tty; do : >dev/$device; mount --bind /dev/$device dev/$device; done
  mkdir -p ".$directory" old; mount --bind "$directory" ".$directory"
  pivot_root . old; umount --lazy /old; : >"$directory/entered"
  exec env -i container=test setpriv --bounding-set -sys_boot,-sys_module,-sys_time,-sys_rawio \\
    /usr/lib/systemd/systemd --unit=systemd-journald.service`;

/** Changes to `tree` stay in memory. `directory` has the same path inside. */
export async function startSystemdMachine(
  rack: Rack,
  tree: string,
  directory: string,
): Promise<SystemdMachine> {
  const group = createPrivateCgroup();
  mkdirSync(join(directory, "ram"));
  writeFileSync(join(directory, "boot.sh"), boot);
  const unshare = ["unshare", "--mount", "--ipc", "--uts", "--cgroup", "--pid", "--fork", "--kill-child"];
  const network = `--net=/run/netns/${rack.head.namespace}`;
  const words = [
    "nsenter",
    network,
    ...unshare,
    "sh",
    "-e",
    join(directory, "boot.sh"),
    realpathSync(tree),
    directory,
  ];
  const child = execa("env", [...group.enter, ...words], { reject: false, stdin: "ignore", all: true });
  let failure: string | undefined;
  void child.then(({ all }) => (failure = `process 1 has exited: ${all}`));
  await until("the machine has its own root", () => {
    if (failure !== undefined) throw new Error(failure);
    return existsSync(join(directory, "entered"));
  });
  const firstPid = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8").trim();
  // Commands run beside systemd's own cgroups, as those of a login do.
  const enter: SystemdMachine["enter"] = (namespace) =>
    [
      ["sh", "-c", 'mkdir -p "$0" && echo $$ >"$0/cgroup.procs" && exec "$@"', join(group.path, "commands")],
      ["nsenter", `--target=${firstPid}`, `--net=/run/netns/${namespace}`],
      ["--mount", "--ipc", "--uts", "--cgroup", "--pid", "--root", "--wd"],
      ["env", "-i", "PATH=/usr/sbin:/usr/bin", `PROVISION_AGENT_SOCKET=${join(directory, "agent.sock")}`],
    ].flat();
  const shell: SystemdMachine["shell"] = (script) =>
    execa("env", [...enter(rack.head.namespace), "sh", "-ec", script], { reject: false });
  const run: SystemdMachine["run"] = async (script) => {
    const { failed, stdout, stderr } = await shell(`exec </dev/null\n${script}`);
    if (failed) throw new Error(`${script} failed:\n${String(stdout)}\n${String(stderr)}`);
    return String(stdout);
  };
  await until("systemd runs", async () => !(await shell("systemctl is-active systemd-journald")).failed);
  const stop = async (): Promise<void> => {
    process.kill(Number(firstPid), "SIGKILL");
    await child;
    await group.remove();
  };
  return { enter, shell, run, stop };
}
