/** Shell scripts with which an ordinary user tries to exhaust a node. They work with BusyBox too. */
export const greedy = {
  /** Writes to each directory until it is full. */
  files: (...directories: string[]): string =>
    `for each in ${directories.join(" ")}; do cat /dev/zero >$each/large-$$; done`,
  /** tail waits for the end of a line that never ends. */
  memory: "exec tail /dev/zero",
  /** Starts processes until that fails, which ends the inner shell. Then it ends them. */
  processes: `setsid sh -c 'trap "kill -9 0" EXIT; while :; do sleep 600 & done' & wait`,
};
