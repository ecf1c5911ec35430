import { existsSync, globSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { Job } from "./plan.ts";
import { nowMs, type Outcome } from "./schedule.ts";

/** Commands look for a head or a lab in these directories. */
const headDirectories = ["/etc/provision", "/run/provision", "/run/provision-lab"];

/** Returns true if the machine has a head or a lab, and this user can hide it. */
export const canHideHead = (): boolean =>
  process.getuid?.() === 0 && headDirectories.some((path) => existsSync(path));

const privateMachine = `for directory in /run/netns /etc/netns; do
  mkdir -p $directory && mount -t tmpfs -o mode=755 provision-test $directory
done
for directory in ${headDirectories.join(" ")}; do
  [ ! -d $directory ] || mount -t tmpfs -o mode=755 provision-test $directory
done
for file in /etc/passwd /etc/group /etc/shadow /etc/gshadow; do
  [ ! -e $file ] || mount --bind -o ro $file $file
done
exec "$@"`;

/**
 * These arguments run a command with its own mounts, named network namespaces, host name and System V objects, and with read-only
 * accounts. They hide the machine's own head and lab, which commands would find by default. The network stays the machine's, because
 * some tests download packages.
 */
export const isolation = ["unshare", "--mount", "--uts", "--ipc", "sh", "-ec", privateMachine, "sh"];

/** Provision, its images and the tests set these. The list leaves out counters, and the settings of interfaces that come and go. */
const sysctls = [
  "fs/{binfmt_misc/qemu-*,protected_*,suid_dumpable}",
  "kernel/{core_pattern,domainname,hung_task_panic,kexec_load_disabled,msgmni,panic,panic_on_oops,pid_max,shmmax,sysrq}",
  "net/core/{[rw]mem_*,somaxconn}",
  "net/ipv4/{ip_forward,ping_group_range}",
  "net/ipv[46]/conf/{all,default}/{arp_*,disable_ipv6,forwarding,promote_secondaries,rp_filter}",
  "net/ipv[46]/neigh/default/gc_thresh*",
  "vm/{max_map_count,overcommit_memory,swappiness}",
];

/** Desktops, containers and automounters mount file systems elsewhere at any time. */
const watchedMount = /^\/(?:etc|usr|proc\/sys)(?:\/|$)|provision/;

/** A namespace of a test has the ID of the test's process in its name. While that process exists, it belongs to another run. */
function isLeftByTest(name: string, root: string): boolean {
  const pid = /^(?:pv|provision-(?:[a-z]+\d{0,2}-)+)(\d{3,})/.exec(name)?.[1];
  return pid !== undefined && !existsSync(join(root, "proc", pid));
}

/** Returns what tests must leave unchanged on the machine, one fact in each line. */
export function describeMachine(root = "/"): string[] {
  const linesOf = (file: string): string[] => {
    try {
      return readFileSync(join(root, file), "utf8").trim().split("\n");
    } catch {
      // Only root can read some of the sysctls.
      return [];
    }
  };
  const mountPoints = linesOf("proc/self/mounts").map((line) => line.split(" ")[1] ?? "");
  const namespaces = globSync("run/netns/*", { cwd: root }).map((path) => basename(path));
  return [
    ...linesOf("etc/passwd").map((line) => `user ${line}`),
    ...linesOf("etc/group").map((line) => `group ${line}`),
    ...mountPoints
      .filter((path) => watchedMount.test(path) && !path.includes("/netns/"))
      .map((path) => `mount ${path}`),
    ...namespaces.filter((name) => isLeftByTest(name, root)).map((name) => `network namespace ${name}`),
    ...globSync(sysctls, { cwd: join(root, "proc/sys") }).map(
      (name) => `sysctl ${name} = ${linesOf(`proc/sys/${name}`)[0]}`,
    ),
  ];
}

const job: Job = { name: "machine/unchanged", step: "machine", cores: 0, needs: [] };

/** Returns the outcome of a check that fails with the difference between two descriptions of the machine. */
export function compareMachine(before: readonly string[], after: readonly string[]): Outcome {
  // Another run may remove the namespaces that a killed test has left.
  const removed = before.filter((line) => !after.includes(line) && !line.startsWith("network namespace "));
  const added = after.filter((line) => !before.includes(line));
  const lines = [...removed.map((line) => `- ${line}`), ...added.map((line) => `+ ${line}`)];
  const failed = Number(lines.length > 0);
  const output = failed === 0 ? "" : ["the machine has changed during the run:", ...lines].join("\n");
  const atMs = nowMs();
  return { job, passed: 1 - failed, failed, skipped: 0, startMs: atMs, endMs: atMs, output };
}
