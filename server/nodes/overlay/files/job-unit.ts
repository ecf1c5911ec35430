import { readFileSync } from "node:fs";
import { holderScript } from "../../../paths.ts";
import { type OverlayFile, textFile } from "./overlay-file.ts";

export const holderFile = "/usr/lib/provision/hold";

/**
 * This service only holds a control group, into which mexecd moves with its jobs (agent/native/mexecd/groups.c). In the agent's own
 * group, systemd would kill them at each restart of the agent. At a shutdown, it stops after the agent and before the mounts.
 *
 * With `ExitType=cgroup`, the jobs outlive the main process. systemd before 250 lacks that setting, so the process also ignores SIGTERM.
 */
const jobs = `[Unit]
Description=Provision control group for jobs
After=network-online.target remote-fs.target

[Service]
Type=exec
ExecStart=/bin/sh -c "trap '' TERM; exec ${holderFile} job-holder"
ExitType=cgroup
Restart=always
KillSignal=SIGKILL
SuccessExitStatus=SIGKILL
Delegate=yes
TasksMax=infinity
CPUWeight=1000
OOMScoreAdjust=-1000
`;

/** The agent keeps ten times the weight of all jobs. It holds them itself if their service does not run. */
const agent = `[Unit]
Wants=provision-jobs.service
After=provision-jobs.service

[Service]
Delegate=yes
CPUWeight=10000
`;

export const jobUnitFiles: readonly OverlayFile[] = [
  { ...textFile(holderFile, readFileSync(holderScript, "utf8")), mode: 0o755 },
  textFile("/usr/lib/systemd/system/provision-jobs.service", jobs),
  textFile("/etc/systemd/system/provision-agent.service.d/jobs.conf", agent),
];
