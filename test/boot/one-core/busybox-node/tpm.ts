import assert from "node:assert/strict";
import { globSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { createImageCatalog } from "../../../../server/nodes/image/versions.ts";
import { decodeEvidence } from "../../../../server/nodes/tpm/evidence.ts";
import { makeCredential } from "../../../../server/nodes/tpm/make-credential.ts";
import { type BootLab, eventually, expectSuccess, imageStore } from "../../../support/lab/boot-lab.ts";
import { assertKexecBoot, waitUntilJoined } from "../../../support/lab/kexec-boot.ts";
import { timeLimit } from "../../../support/general/time-limit.ts";
import { recordedEvidence } from "../../../support/hardware/tpm-evidence.ts";

/** Registers the tests of TPM identity. n001 must be up for the first time, with busybox and a TPM. */
export function testTpm(rack: BootLab): void {
  const { lab, on, provision, nodeOf, why } = rack;
  const long = timeLimit(900);

  /** The busybox image has no tpm2-tools, so root on the node uses a copy of the initrd. */
  async function asRoot(script: string): Promise<string> {
    const mounts = "mount -o bind /dev dev; mount -t proc proc proc; mount -t tmpfs tmpfs tmp";
    await on("n001", `cd /shared/initrd; grep -q initrd/tmp /proc/mounts || { ${mounts}; }`);
    const setUp = "cd /tmp; . /usr/lib/provision-identity.sh; tpm_left=60000 PROVISION_TPM_KEYS=ecc";
    return on("n001", `chroot /shared/initrd bash -c '${setUp}; ${script}'`);
  }

  /** Seals a secret to the node's TPM under the policy of its boot, or of its present state, and returns what root gets from opening it. */
  async function openAsRoot(state: "boot" | "present"): Promise<string> {
    const recorded = recordedEvidence("ecc");
    const policyAt = 2 + recorded.readUInt16BE(0) + 12;
    const bootPolicy = recorded.subarray(policyAt, policyAt + 32).toString("base64");
    const output = await asRoot(`tpm_read_pcr; tpm_create_endorsement_key; tpm_start_gate_session
    ${state === "boot" ? `pcr=000b${"0".repeat(64)}; base64 -d <<<${bootPolicy} >gate.policy` : ""}
    tpm_create_gate; cat endorsement.public gate.public | base64 -w 0; echo " $pcr"`);
    const [keys = "", pcr = ""] = output.split(" ");
    const evidence = decodeEvidence(Buffer.concat([Buffer.from(keys, "base64"), Buffer.from(pcr, "hex")]));
    assert.equal(evidence.endorsementKey.fingerprint, (await nodeOf("n001")).identity?.fingerprint);
    const credential = makeCredential(evidence, Buffer.from("opened")).toString("base64");
    return asRoot(`base64 -d <<<${credential} >credential; tpm_activate && cat secret || echo "$problem"`);
  }

  test("a machine's TPM is enrolled at its first boot", long, async () => {
    assert.equal((await nodeOf("n001")).identity?.method, "tpm", JSON.stringify(await why("n001")));
  });

  test("root on the running node cannot open what was sealed for its boot", long, async () => {
    const initrd = join(
      createImageCatalog(imageStore).find("debian-13")?.root ?? "",
      "boot/initrd-common.img",
    );
    const cwd = join(rack.paths.shared, "initrd");
    mkdirSync(cwd);
    await execa(
      "sh",
      ["-c", `zstd -dc "$0" | cpio -id --quiet; mkdir -p dev proc tmp; chmod 755 .`, initrd],
      {
        cwd,
      },
    );
    assert.deepEqual(
      globSync("usr/lib/*-linux-gnu/libcurl*", { cwd }),
      [],
      "the initrd has only the stub of libcurl",
    );
    assert.match(await openAsRoot("boot"), /policy check failed/);
    // The same steps succeed under a policy for the PCR's present value, which the head does not accept.
    assert.equal(await openAsRoot("present"), "opened");
  });

  test("a fast reboot proves the TPM again, and extends the PCR again", long, async () => {
    const pcr = (): Promise<string> => on("n001", "cat /sys/class/tpm/tpm0/pcr-sha256/15");
    const before = await pcr();
    await waitUntilJoined(rack, "n001");
    expectSuccess(await provision("reboot", "n001", "--fast"), ["reboot"]);
    await assertKexecBoot(rack, "n001", /busybox/);
    assert.notEqual(await pcr(), before);
  });

  test("machines with the node's MAC and address get no secrets, and the node then boots", long, async () => {
    const [mac = ""] = (await nodeOf("n001")).macs;
    expectSuccess(await lab("power", "n001", "off"), ["lab power"]);
    const forgers = [
      { name: "other-tpm", flags: ["--tpm"], reason: "has another TPM" },
      { name: "no-tpm", flags: [], reason: "has no TPM" },
    ];
    for (const { name, flags, reason } of forgers) {
      expectSuccess(await lab("add", name, "--unknown", "--mac", mac, ...flags), ["lab add"]);
      const isRefused = async () => (await why("n001")).summary.includes(reason) || undefined;
      await eventually(
        `why shows that ${name} was refused`,
        600,
        isRefused,
        async () => (await why("n001")).summary,
      );
      assert.notEqual((await nodeOf("n001")).phase, "up");
      expectSuccess(await lab("power", name, "off"), ["lab power"]);
    }
    expectSuccess(await lab("power", "n001", "on"), ["lab power"]);
    await rack.waitForPhase("n001", 600, "up");
    const { findings } = await why("n001");
    for (const { reason } of forgers) assert.match(findings.join("\n"), new RegExp(`refused .* ${reason}`));
  });
}
