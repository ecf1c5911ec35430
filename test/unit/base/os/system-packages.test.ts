import assert from "node:assert/strict";
import { test } from "node:test";
import { parseDistribution } from "../../../../server/base/os/distribution.ts";
import {
  installHintFor,
  packageTable,
  removeHint,
  systemPath,
} from "../../../../server/base/os/system-packages.ts";

test("os-release selects the family, and only known releases are supported", () => {
  const cases = [
    ['ID=debian\nVERSION_ID="13"', "debian", true],
    ['ID=debian\nVERSION_ID="11"', "debian", false],
    ['ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"', "debian", true],
    ['ID=ubuntu\nID_LIKE=debian\nVERSION_ID="22.04"', "debian", false],
    ['ID="rhel"\nID_LIKE="fedora"\nVERSION_ID="9.4"', "el", true],
    ['ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="10.0"', "el", true],
    ['ID="centos"\nID_LIKE="rhel fedora"\nVERSION_ID="9"', "el", true],
    ['ID="ol"\nID_LIKE="fedora"\nVERSION_ID="9.5"', "el", true],
    ['ID="almalinux"\nID_LIKE="rhel centos fedora"\nVERSION_ID="8.10"', "el", false],
    ["ID=fedora\nVERSION_ID=42", "other", false],
    ["", "other", false],
  ] as const;
  for (const [text, family, isSupported] of cases)
    assert.partialDeepStrictEqual(parseDistribution(text), { family, isSupported }, text);
});

test("advice uses the package manager and the names of the distribution", () => {
  const packages = ["fdisk", "util-linux", "cryptsetup-bin"];
  assert.equal(installHintFor("debian", packages), "apt-get install fdisk util-linux cryptsetup-bin");
  assert.equal(installHintFor("el", packages), "dnf install util-linux veritysetup");
  assert.equal(installHintFor("other", ["kmod"]), "install what Debian packages as kmod");
  assert.equal(removeHint("el"), "dnf remove provision");
});

test("advice on EL never names apt, and has a way forward for each package that EL lacks", () => {
  for (const { debianPackage, elPackage } of packageTable().packages) {
    const hint = installHintFor("el", [debianPackage]);
    assert.doesNotMatch(hint, /\bapt/);
    assert.match(
      hint,
      elPackage === undefined ? /^Enterprise Linux has no suitable package for \S+; \w+ / : /^dnf install /,
    );
  }
});

test("files are sought where the distribution has them", () => {
  const module = "/usr/lib/{,*/}ganesha/libfsalvfs.so";
  assert.equal(systemPath(module, "el"), "/usr/lib64/ganesha/libfsalvfs.so");
  assert.equal(systemPath(module, "debian"), module);
});
