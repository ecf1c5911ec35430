import { type OverlayFile, symbolicLink, textFile } from "./overlay-file.ts";

const units = "/usr/lib/systemd/system";
const unit = "provision-mount-points.service";

/** Local mounts and the storage setup follow the first target, and network mounts the second. */
const unitText = `[Unit]
Description=Provision protection of empty mount points
DefaultDependencies=no
Wants=local-fs-pre.target remote-fs-pre.target
Before=local-fs-pre.target remote-fs-pre.target

[Service]
Type=oneshot
RemainAfterExit=yes
TimeoutStartSec=300
ExecStart=/usr/lib/provision/node --disable-warning=ExperimentalWarning /usr/lib/provision/agent.mjs --protect-mount-points
`;

/** These files keep services from writing into the mount point of a missing file system (agent/node/readiness/mount-points.ts). */
export const mountPointFiles: readonly OverlayFile[] = [
  textFile(`${units}/${unit}`, unitText),
  symbolicLink(`${units}/sysinit.target.wants/${unit}`, `../${unit}`),
];
