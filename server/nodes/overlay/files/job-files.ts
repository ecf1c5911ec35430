import { slurmCommandPath, slurmdMarkerFile, slurmUsersQuery } from "../../../../common/limits.ts";
import { type OverlayFile, textFile } from "./overlay-file.ts";

const systemd = "/usr/lib/systemd";
const script = "/usr/lib/provision/keep-job-files";

const scriptText = `#!/bin/sh
# Runs before systemd-tmpfiles applies a site's rules for old files, and renews those of users who have a process or a Slurm job on this
# node. Otherwise a long job, or a clock that is set forward, would cost a running job its files. The status 1 makes systemd skip the removal.
PATH=${slurmCommandPath}
users=$(stat -c %u /proc/[0-9]* 2>/dev/null)
if [ -e ${slurmdMarkerFile} ]; then
    users="$users $(timeout 60 ${slurmUsersQuery.join(" ")})" || exit 1
fi
# find runs as the user, so that a link cannot lead it to other files. It enters root's directories, which a prolog may have created.
for uid in $(for each in $users; do echo "$each"; done | sort -u); do
    [ "$uid" -lt 1000 ] || setpriv --reuid "$uid" --regid 65534 --clear-groups find /tmp /var/tmp -mindepth 1 -xdev \\
        ! -uid "$uid" ! -uid 0 -prune -o -uid "$uid" -atime +2 -exec touch -ach {} + 2>/dev/null
done
exit 0
`;

/** These files keep systemd, and the agent's own removal, away from the files of running jobs. Every node gets them. */
export const jobFileProtection: readonly OverlayFile[] = [
  { ...textFile(script, scriptText), mode: 0o755 },
  // A failed ExecStartPre= would also skip the removal, but the node would report a failed unit for a day.
  textFile(
    `${systemd}/system/systemd-tmpfiles-clean.service.d/provision.conf`,
    `[Service]\nExecCondition=${script}\n`,
  ),
  textFile(
    `${systemd}/system/slurmd.service.d/provision-job-files.conf`,
    `[Service]\nExecStartPre=-/bin/touch ${slurmdMarkerFile}\n`,
  ),
  // The distribution's file has ages, after which systemd deletes files even if there is space. One in /etc/tmpfiles.d takes precedence.
  textFile("/usr/lib/tmpfiles.d/tmp.conf", "q /tmp 1777 root root -\nq /var/tmp 1777 root root -\n"),
  // By default, logind empties a user's /dev/shm and removes the IPC objects at the last logout, even under a running job.
  textFile(`${systemd}/logind.conf.d/50-provision-job-files.conf`, "[Login]\nRemoveIPC=no\n"),
];
