/**
 * Something that is wrong, and what to do about it. `hint` is a command line where possible. The fields have the same names as those
 * of `AppError` and of the problems in API responses.
 */
export type Explanation = { message: string; hint?: string };

/** A problem on the head that prevents nodes from booting. */
export type BootProblem = Required<Explanation> & {
  /** The first boot step that the problem blocks. */
  stops: "offered" | "loader" | "script" | "kernel" | "initrd" | "overlay" | "root";
  /** `outage`: no node can reach the head. `notice`: the problem is shown, but is never named as the cause of a failed boot. */
  severity?: "outage" | "notice";
};
