import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { test } from "node:test";
import { strFromU8, unzipSync } from "fflate";
import { ReportArchive } from "../../../../server/admin/bug-report/archive.ts";
import { onlyPublic } from "../../../../server/admin/bug-report/public-fields.ts";
import { Redactor } from "../../../../server/admin/bug-report/redactor.ts";

test("a known secret is removed in each encoding, and a short one only as a word", () => {
  const redactor = new Redactor();
  for (const secret of ['a "long" one', "one more", "root"]) redactor.add(secret);
  const forms = [
    String.raw`xa \"long\" onex`,
    "a%20%22long%22%20one",
    btoa('a "long" one'),
    'a "long" one more',
  ];
  assert.deepEqual(
    forms.map((form) => redactor.redact(form)),
    ["x(secret-1)x", "(secret-2)", "(secret-3)", "(secret-4)"],
  );
  assert.equal(redactor.redact("root, chroot, root"), "(secret-5), chroot, (secret-5)");
});

test("text with the form of a secret is removed, and paths and names stay", () => {
  const secrets = [
    "mount -o user=a,password=MARK,ro",
    'ipmi --pass="MARK and MARK"',
    '{"Password": "MARK"}',
    "community: MARK",
    "https://me:MARK@mirror.example/ https://MARK@git.example/",
    "Authorization: Basic MARKMARKMARKMARK",
    "root:$6$salt$MARKMARKMARKMARK:1",
    "-----BEGIN OPENSSH PRIVATE KEY-----\nMARK\nMARK",
    "prv_MARKMARK",
    "node.session.auth.password_in = MARK,MARK'MARK",
    "bindpw = MARK",
    "password=MARK;MARK",
    "tool --upload-pass MARK --batch",
    "iscsiadm --name node.session.auth.password --value MARK",
    "curl --proxy-user me:MARK -u me:MARK",
    "ftp://me:MARK/MARK@host/",
    "anna : USER=root ; COMMAND=/usr/bin/ipmitool -U admin -P MARK sel list",
  ];
  for (const text of secrets) assert.doesNotMatch(new Redactor().redact(text), /MARK/);
  for (const encoding of ["hex", "base64", "base64url"] as const)
    assert.equal(new Redactor().redact(`got ${hash("sha512", "key", encoding)}.`), "got (secret-1).");
  for (const text of [
    "/redfish/v1/Managers/iDRAC.Embedded.1/LogServices/Sel/Entries/1024",
    "/redfish/v1/UpdateService/FirmwareInventory/HGX_FW_ERoT_NVSwitch_0",
    "DevicesandIOPorts_Com1ActiveAfterBoot_Slot12",
    "cannot store the password: the disk is full",
    "http://10.9.0.1:8080/images/base@2 http://[fd00::1]:8080/images/base@2",
    "4c4c4544-0058-4b10-8032-b7c04f513133",
  ])
    assert.equal(new Redactor().redact(text), text);
});

test("a field is withheld unless it is known to be public", () => {
  const settings = {
    bmc: { driver: "redfish", address: "{name}-bmc", password: "ram", newField: "value", port: 443 },
    variables: { name: "value" },
    bonds: { bond0: { addresses: ["10.0.0.1/24", "fd00::1/64"], mode: "802.3ad" } },
  };
  assert.deepEqual(onlyPublic(settings), {
    ...settings,
    bmc: { ...settings.bmc, password: "(secret)", newField: "(secret)" },
    variables: { name: "(secret)" },
  });
});

test("a switch's recording loses its secrets, also in hexadecimal, and keeps its other values", () => {
  const redactor = new Redactor();
  redactor.add("10101");
  const archive = new ReportArchive(redactor);
  const hex = (text: string): string => Buffer.from(text).toString("hex");
  const lines = (secret: string): string =>
    `1.1.10101|2|10101\n1.2|4|has ${secret}\n1.3|4x|${hex(`a long description\n${secret}`)}\n1.4|4x|5254ff80000a\n`;
  archive.add("sw1.snmprec", "a switch", { snmprec: lines("10101") });
  assert.equal(strFromU8(unzipSync(archive.zip("r"))["r/sw1.snmprec"] ?? assert.fail()), lines("(secret-1)"));
});
