/** The part of the archived state that operations.ts reads. */
import type { Step } from "../fixtures.ts";
import { api, cli, fails } from "./steps.ts";

const gpu = (index: number) => ({
  vendor: "nvidia",
  pciAddress: `0000:3${index}:00.0`,
  pciId: "10de:20b0",
  model: "NVIDIA A100-SXM4-40GB",
  driver: "nvidia",
  driverVersion: "550.163.01",
  deviceFile: `/dev/nvidia${index}`,
});

export const gpus = [gpu(0), gpu(1)];

/** The versions of an image with two architectures, and their manifest fields. */
export const mixedVersions = ["amd64", "arm64", "arm64"].map((architecture, index) => ({
  version: `2026020${index + 1}-eeeeeeee`,
  fields: {
    architecture,
    verity: { rootHash: "3".repeat(64), dataBytes: 4096 },
    initrdFeatures: ["root-file", "root-disk", "tls"],
    commonDigest: "4".repeat(64),
    system: { networkRenderer: "networkmanager", timeService: "chrony", ssh: true, selinux: true },
  },
}));

/** These steps need n006 to be running. */
export const storeOperations: Step[] = [
  // The simulated agents do not report which secrets they have.
  fails(cli("rotate host-key n006 --no-wait --json")),
  ...mixedVersions.map(({ version }) => cli(`promote-image mixed@${version} --json`)),
  cli(`tpm enroll n007 --fingerprint ecc:${"6b".repeat(32)} --json`),
  cli("reboot n006 --batch 1 --no-wait --json"),
  cli("reboot n006 --cancel --json"),
  api("POST /api/v1/history/actions", { summary: "build base", error: "no mirror" }),
];
