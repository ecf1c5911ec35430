/** Files that the head makes for each node and boots it by. */
const ownFiles: readonly RegExp[] = [
  /^\/etc\/provision(?:\/|$)/,
  /^\/provision(?:\/|$)/,
  /^\/usr\/lib\/provision(?:\/|$)/,
  /^\/etc\/machine-id$/,
  /^\/etc\/hostname$/,
  /^\/etc\/fstab$/,
  /^\/etc\/ssh\/ssh_host_/,
];

/** Why an administrator's file may not be at a path; undefined where it may. */
export function reservedFile(path: string): string | undefined {
  if (/^\/(?:proc|sys|dev)(?:\/|$)/.test(path)) return "the kernel manages this path";
  return ownFiles.some((own) => own.test(path)) ? "Provision generates this file for each node" : undefined;
}
