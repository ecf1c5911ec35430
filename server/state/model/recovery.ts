/** The name under which the head's own power requests appear in a node's events. */
export const recoveryAuthor = "automatic recovery";

/** The health check that a node fails while it is drained for its crashes. */
export const crashCheck = "crashes";

/** A period in which a node that was up is away without an orderly shutdown, or in which its boot stalls before the kernel. */
export type Absence = {
  sinceMs: number;
  /** Set once the machine has been powered on or has begun to boot. */
  isStarting?: true | undefined;
  /** Set if other nodes fell silent at the same time, so that the system may still be running behind a failed switch. */
  isShared?: true | undefined;
  /** Set for a boot that has stalled after an orderly shutdown or a command. The absence ends with the next step of a boot. */
  isStalled?: true | undefined;
  hasGivenUp?: true | undefined;
  /** Set during a power request. If the next head finds it, the request was interrupted and may have left the machine off. */
  isSwitching?: true | undefined;
};

/**
 * What the head stores about a node that was recently in trouble or was switched by a command. All times count the milliseconds for
 * which a head has been running, so the system time does not affect them.
 */
export type RecoveryRecord = {
  /** The time of the write. The next head continues to count from the highest one. */
  savedMs?: number | undefined;
  absence?: Absence | undefined;
  /** When a command cut the power or reset the machine. The head leaves the node alone until it is up again. */
  commandedMs?: number | undefined;
  /** A command powered on or reset the machine at this time, and it has not begun to boot since. */
  startedMs?: number | undefined;
  /** The power requests since the node was last up for a while, and the error of the latest. */
  attempts?: number | undefined;
  error?: string | undefined;
  /** When the node last came up. */
  upMs?: number | undefined;
  /** The start of the last absence that ended with a new boot, even if that did not count as a crash. */
  restartMs?: number | undefined;
  crashesMs?: readonly number[] | undefined;
  /** Set while the node has crashed too often. */
  isCrashing?: true | undefined;
};
