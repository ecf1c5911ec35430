import { type OverlayFile, symbolicLink, textFile } from "./overlay-file.ts";

// These files keep a node's shutdown from hanging. They are in the overlay, so that images of earlier releases get them too.

const units = "/usr/lib/systemd/system";

/** systemd skips the units that are left after this long. Its default is 30 minutes. */
const forceSeconds = 240;

/** The kernel resets the machine after this long, in case systemd itself hangs. A forced shutdown has the rest to flush the disks. */
const resetSeconds = 600;

/**
 * dracut leaves two mounts at /run/rootfsbase: the overlay on top of the NFS root. systemd orders a mount by its type, and drops the
 * order after local-fs-pre.target when it has unmounted the overlay and sees NFS. If that target's stop job waits only for this mount
 * by then, systemd 257 never runs the job. An order from a file is not dropped.
 */
const rootOrder = `[Unit]
After=local-fs-pre.target
`;

const timeLimit = `[Unit]
JobTimeoutSec=${forceSeconds}
`;

const watchdogUnit = "provision-reboot-watchdog.service";

/**
 * A watchdog keeps running if it is closed without the character V. If the watchdog daemon feeds softdog, this unit makes it do that.
 * Any other softdog that is already loaded has another owner and limit.
 */
const watchdog = `[Unit]
Description=Provision reset of a reboot that hangs
DefaultDependencies=no
Before=final.target

[Service]
Type=oneshot
TimeoutStartSec=120
Environment=RESET_SECONDS=${resetSeconds}
ExecStart=/bin/sh -c '/usr/lib/provision/mexec --watchdog release $$RESET_SECONDS || { \\
  /sbin/modprobe --first-time softdog soft_margin=$$RESET_SECONDS && cd /sys/class/watchdog && \\
  name=$$(grep -lx "Software Watchdog" */identity) && echo >"/dev/$$(dirname "$$name")"; }'
`;

export const shutdownFiles: readonly OverlayFile[] = [
  textFile(`${units}/run-rootfsbase.mount.d/provision.conf`, rootOrder),
  textFile(`${units}/reboot.target.d/provision.conf`, timeLimit),
  textFile(`${units}/kexec.target.d/provision.conf`, timeLimit),
  textFile(`${units}/poweroff.target.d/provision.conf`, timeLimit),
  textFile(`${units}/${watchdogUnit}`, watchdog),
  symbolicLink(`${units}/reboot.target.wants/${watchdogUnit}`, `${units}/${watchdogUnit}`),
  symbolicLink(`${units}/kexec.target.wants/${watchdogUnit}`, `${units}/${watchdogUnit}`),
];
