import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import { execa } from "execa";
import { shellQuoted } from "../../../server/base/lib/shell-quote.ts";
import { labKernelArguments } from "../../../server/features/test-beds/lab/kernel-arguments.ts";
import type { PrivateStore } from "../images/private-store.ts";
import { checkout } from "../lab/boot-lab.ts";
import { documentedCommands, firstWalkThrough, tutorialMacs } from "./documented-commands.ts";
import type { HeadDisk } from "./head-disk.ts";
import { headAddress, HeadVm } from "./head-vm.ts";

const n001Address = "10.0.1.2";

/** What apt would fetch for the package, and what the tests use. All tests share this list, and so one cached base system. */
export const headPackages =
  `nfs-kernel-server ipxe libatomic1 libstdc++6 nftables kmod squashfs-tools cryptsetup-bin xz-utils
  ifupdown adduser openssh-client e2fsprogs haproxy curl make`.split(/\s+/);

/** Returns a script that runs `script` as the tutorial's user. */
export const asAda = (script: string): string => `su - ada -c ${shellQuoted(`set -e\n${script}`)}`;

/** Builds the Debian package of a checkout in `directory`, and returns its path. */
export async function buildPackage(
  directory: string,
  { source = checkout, version = "" } = {},
): Promise<string> {
  const flags = ["--fast", "--out", directory, ...(version === "" ? [] : ["--version", version])];
  return (await execa(join(source, "scripts/package"), flags)).stdout;
}

/**
 * The head of docs/tutorial.md as a virtual machine, with its node n001. The machine has no Internet access, so the package and the image
 * are built outside. n002 stays off, because an emulated head serves its nodes slowly.
 */
export class TutorialHead {
  readonly vm: HeadVm;

  private constructor(vm: HeadVm) {
    this.vm = vm;
  }

  /** Boots a machine without Provision. It has the package `deb` and the images of the store in files, and gets `more` as well. */
  static async start(
    images: PrivateStore,
    deb: string,
    more: Partial<Pick<HeadDisk, "release" | "files">> = {},
  ): Promise<TutorialHead> {
    const files = [
      { path: `/root/dist/${basename(deb)}`, source: deb },
      { path: "/opt/images", source: images.store },
      // The reader confirms the node's host key.
      { path: "/root/.ssh/config", content: "StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\n" },
      { path: "/etc/resolv.conf", content: "" },
      ...(more.files ?? []),
    ];
    // A standard installation of Debian has no systemd-resolved, which would hold a DNS port.
    const script = "systemctl disable haproxy systemd-resolved";
    const disk = { ...more, packages: headPackages, files, script };
    mkdirSync(images.files, { recursive: true });
    const head = new TutorialHead(await HeadVm.start(images.files, disk, { nodesOnEth1: true }));
    await head.soon("systemctl is-system-running --wait");
    return head;
  }

  /** Runs a script as root on the head. */
  run(script: string): Promise<string> {
    return this.vm.run(headAddress, script);
  }

  /** Repeats a script on the head until it succeeds. */
  soon(script: string): Promise<string> {
    return this.vm.waitFor(headAddress, script);
  }

  onNode(script: string): Promise<string> {
    return this.vm.run(n001Address, script);
  }

  soonOnNode(script: string): Promise<string> {
    return this.vm.waitFor(n001Address, script);
  }

  /** Runs the tutorial's commands up to its first job, and checks their results. `nodeFlags` are added to `add-node`. */
  async followTutorial(nodeFlags: readonly string[] = []): Promise<void> {
    const commands = documentedCommands(firstWalkThrough);
    assert.deepEqual(commands.splice(0, 2), ["scripts/setup", "scripts/package"]);
    let output = "";
    for (const command of commands) output = await this.#follow(command, nodeFlags);
    assert.match(output, /^-+\nn001\n-+\nn001$/);
  }

  async #follow(command: string, nodeFlags: readonly string[]): Promise<string> {
    if (command === "provision build-image debian-13")
      return this.run("mkdir -p /var/lib/provision/images; mv /opt/images/* /var/lib/provision/images/");
    if (command.startsWith("provision add-node ")) {
      await this.waitUntilServing();
      const emulation = labKernelArguments("tcg").map((argument) => `--kernel-argument ${argument}`);
      return this.run([command, ...emulation, ...nodeFlags].join(" "));
    }
    if (command === "provision list-nodes") {
      await this.vm.bootNode(tutorialMacs[0]);
      await this.soonOnNode("true");
      await this.waitForNode();
      return this.soon(`${command} | grep -Pz '(?ms)^n001 +up .*^n002 +new '`);
    }
    if (command.startsWith("ssh ")) {
      const output = await this.soon(command);
      assert.match(output, /^n001$[^]*^\/home +nfs/m);
      return output;
    }
    if (command.startsWith("su ")) {
      // n002 is off, so the command must name it and fail. n001 takes jobs a moment after it is up.
      return this.soon(`! ${command} >/tmp/output 2>/tmp/skipped &&
        grep -q 'n002: skipped' /tmp/skipped && grep -qx n001 /tmp/output && cat /tmp/output`);
    }
    return this.run(command);
  }

  /** Waits until the head's API and its agent answer. It polls with curl, because each `provision` takes seconds here. */
  async waitUntilServing(): Promise<void> {
    await this.soon(`test -S /run/provision/agent.sock\n${request("status")}`);
  }

  async waitForNode(): Promise<void> {
    await this.soon(`${request("nodes")} | grep -q '"phase":"up"'`);
  }

  /** Waits until the user can run a job on the node. */
  async waitForJobs(): Promise<void> {
    await this.soon(`test "$(${asAda("mexec -n n001 hostname </dev/null")})" = n001`);
  }

  async restartService(): Promise<void> {
    await this.run("systemctl restart provision");
    await this.waitUntilServing();
  }

  /** Runs `provision reboot` for the node, and checks that it has booted again. Returns the command's output. */
  async rebootNode(...flags: string[]): Promise<string> {
    const before = await this.onNode(bootId);
    await this.vm.disconnect(n001Address);
    await this.waitForNode();
    const output = await this.run(`provision reboot n001 ${flags.join(" ")} 2>&1`);
    assert.notEqual(await this.soonOnNode(bootId), before);
    return output;
  }

  async rebootMachine(): Promise<void> {
    const before = await this.run(`${bootId}; systemd-run --quiet --on-active=2 systemctl reboot`);
    await this.vm.disconnect(headAddress);
    await this.soon(`test "$(${bootId})" != ${before}`);
    await this.waitUntilServing();
  }

  async cutPower(): Promise<void> {
    await this.vm.bootHead();
    await this.waitUntilServing();
  }
}

const bootId = "cat /proc/sys/kernel/random/boot_id";

/** Returns a command that prints a resource of the head's API. */
export const request = (resource: string): string =>
  `curl -sSf --unix-socket /run/provision/api.sock http://head/api/v1/${resource}`;
