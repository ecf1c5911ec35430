/** A problem on the head that prevents nodes from booting. */
export type HeadFault = {
  /** The first boot step that the problem blocks. */
  stops: "offered" | "loader" | "script" | "kernel" | "initrd" | "overlay" | "root";
  /** `outage`: no node can reach the head. `hint`: the problem is shown, but is never named as the cause of a failed boot. */
  severity?: "outage" | "hint";
  message: string;
  fix: string;
};
