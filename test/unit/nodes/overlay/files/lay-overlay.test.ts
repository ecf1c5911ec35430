import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { temporaryDirectory } from "../../../../support/general/temporary.ts";

const script = join(import.meta.dirname, "../../../../../images/common/dracut/96provision/lay-overlay.sh");

/** The initrd's hook, as dracut sources it, with a tree for the overlay and one for the root. */
function scene(t: TestContext) {
  const directory = temporaryDirectory(t);
  const at = (path: string): string => {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    return join(directory, path);
  };
  // The root has no programs, and this process may change no owners.
  writeFileSync(at("bin/chroot"), `#!/bin/sh\necho "$*" >>${directory}/done\nchmod u-s "$1$5"\n`, {
    mode: 0o755,
  });
  return {
    at,
    lay: (): void => {
      const hook = `getarg() { return 1; }; getargbool() { return 1; }; . ${script}`;
      const env = {
        PATH: `${at("bin")}:${process.env["PATH"]}`,
        PROVISION: at("provision"),
        NEWROOT: at("sysroot"),
        RUN: at("run"),
      };
      execFileSync("sh", ["-c", hook], { env, stdio: "pipe" });
    },
  };
}

test("what is switched on is no longer masked by the image; what else it masks stays so", (t) => {
  const { at, lay } = scene(t);
  const units = "sysroot/etc/systemd/system";
  for (const unit of ["on.timer", "other.service"]) symlinkSync("/dev/null", at(`${units}/${unit}`));
  writeFileSync(at(`${units}/off.service`), "[Service]\n");
  symlinkSync("/dev/null", at("provision/root/etc/systemd/system/off.service"));
  symlinkSync("/on.timer", at("provision/root/etc/systemd/system/multi-user.target.wants/on.timer"));
  lay();
  assert.throws(() => readlinkSync(at(`${units}/on.timer`)), { code: "ENOENT" });
  assert.equal(readlinkSync(at(`${units}/multi-user.target.wants/on.timer`)), "/on.timer");
  for (const unit of ["off.service", "other.service"])
    assert.equal(readlinkSync(at(`${units}/${unit}`)), "/dev/null");
});

test("files get their owners from the system that they are laid onto, and keep their modes", (t) => {
  const { at, lay } = scene(t);
  mkdirSync(at("sysroot"));
  writeFileSync(at("provision/root/etc/my key"), "hush");
  chmodSync(at("provision/root/etc/my key"), 0o4750);
  writeFileSync(at("provision/owners"), "munge:adm /etc/my key\n");
  lay();
  assert.equal(readFileSync(at("done"), "utf8"), `${at("sysroot")} chown -h munge:adm /etc/my key\n`);
  assert.equal(statSync(at("sysroot/etc/my key")).mode & 0o7777, 0o4750);
});

test("an owner that cannot be set and a file that cannot be copied are left for the agent to report", (t) => {
  const { at, lay } = scene(t);
  writeFileSync(at("bin/chroot"), "#!/bin/sh\nexit 1\n");
  writeFileSync(at("sysroot/etc/directory/file"), "");
  for (const name of ["key", "directory"]) writeFileSync(at(`provision/root/etc/${name}`), "");
  writeFileSync(at("provision/owners"), "ada /etc/key\n");
  lay();
  assert.equal(readFileSync(at("run/provision/pending-owners"), "utf8"), "ada /etc/key\n");
  assert.match(readFileSync(at("run/provision/problems/initrd"), "utf8"), /^file\toverlay\tcp: .*directory/);
});
