import { type OverlayFile, symbolicLink, textFile } from "./overlay-file.ts";

const units = "/usr/lib/systemd/system";
const unit = "provision-watchdog.service";

/**
 * Without default dependencies, the daemon runs until the last step of a shutdown. The limits of system.slice do not apply to it.
 * It precedes the agent, which asks the drivers whether a watchdog caused this boot.
 */
const daemon = `[Unit]
Description=Provision watchdog
ConditionKernelCommandLine=provision.watchdog
DefaultDependencies=no
After=systemd-modules-load.service systemd-udev-trigger.service
Before=provision-agent.service
IgnoreOnIsolate=yes
StartLimitIntervalSec=0

[Service]
Type=forking
ExecStart=/usr/lib/provision/mexec --watchdog start
Restart=always
RestartSec=5
Slice=-.slice
`;

/** systemd kills its own services, such as networkd and journald, if they are silent for 3 minutes. They may only be waiting for the NFS root. */
const noServiceWatchdog = `[Service]
WatchdogSec=0
`;

/** The files of the watchdog daemon (agent/native/watchdog). Without systemd, the agent starts it. */
export const watchdogFiles: readonly OverlayFile[] = [
  textFile(`${units}/${unit}`, daemon),
  symbolicLink(`${units}/sysinit.target.wants/${unit}`, `${units}/${unit}`),
  textFile(`${units}/systemd-.service.d/provision-watchdog.conf`, noServiceWatchdog),
];
