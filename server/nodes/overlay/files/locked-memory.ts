import { type OverlayFile, textFile } from "./overlay-file.ts";

/** In pam_limits, the wildcard does not include root on Debian. A site's own file wins, because this name sorts early. */
const logins = `* - memlock unlimited
root - memlock unlimited
`;

/** Jobs of mexec inherit this limit (agent/native/mexecd/process.c). */
const agent = `[Service]
LimitMEMLOCK=infinity
`;

/**
 * These files lift systemd's limit of 8 MiB on locked memory, because RDMA locks every buffer that it registers. Every node gets them:
 * RoCE needs no setting from which the head could tell, and locked pages still count towards the users' memory limit.
 */
export const lockedMemoryFiles: readonly OverlayFile[] = [
  textFile("/etc/security/limits.d/10-provision-memlock.conf", logins),
  textFile("/usr/lib/systemd/system/provision-agent.service.d/10-provision-memlock.conf", agent),
];
