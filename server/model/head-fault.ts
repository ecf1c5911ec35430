/** Something on the head that stops boots. */
export type HeadFault = {
  /** The first step of a boot that it stops. */
  stops: "offered" | "loader" | "script" | "kernel" | "initrd" | "overlay" | "root";
  /** `outage`: no node can reach the head. `hint`: reported, but never as the cause of a failed boot. */
  severity?: "outage" | "hint";
  message: string;
  fix: string;
};
