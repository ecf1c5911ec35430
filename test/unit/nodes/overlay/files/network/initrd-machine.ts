import { execFileSync } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { TestContext } from "node:test";
import type { PlacedFile } from "../../../../../../server/nodes/overlay/files/network/resolved.ts";
import { temporaryDirectory } from "../../../../../support/general/temporary.ts";

export const scripts = join(import.meta.dirname, "../../../../../../images/common/dracut/96provision");

export type Nic = {
  path: string;
  name?: string;
  mac?: string;
  id?: string;
  subsystem?: string;
  onboardIndex?: string;
};

/** A machine's /sys with these Ethernet functions, paths as below /sys/devices; the last directories above them are bridges. */
export function machine(t: TestContext, nics: readonly Nic[]) {
  const root = temporaryDirectory(t);
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `${text}\n`);
  };
  const sys = join(root, "sys");
  const bus = join(sys, "bus/pci/devices");
  mkdirSync(bus, { recursive: true });
  mkdirSync(join(sys, "class/net"), { recursive: true });
  for (const [
    index,
    { path, name, mac, id = "8086:100e", subsystem = "0x103c", onboardIndex },
  ] of nics.entries()) {
    const device = join(sys, "devices", path);
    const [vendor, model] = id.split(":");
    for (const [file, text] of Object.entries({
      class: "0x020000",
      vendor: `0x${vendor}`,
      device: `0x${model}`,
      subsystem_vendor: subsystem,
      subsystem_device: "0x0001",
      modalias: `pci:v${vendor}`,
    }))
      write(join(device, file), text);
    if (onboardIndex !== undefined) write(join(device, "acpi_index"), onboardIndex);
    if (dirname(path).includes("/")) write(join(dirname(device), "class"), "0x060400");
    symlinkSync(device, join(bus, basename(path)));
    if (name === undefined) continue;
    write(join(device, "net", name, "address"), mac ?? "");
    write(join(device, "net", name, "ifindex"), String(index + 2));
    symlinkSync(device, join(device, "net", name, "device"));
    symlinkSync(join(device, "net", name), join(sys, "class/net", name));
  }
  // What would change this machine says so instead, and changes the tree.
  const bin = join(root, "bin");
  const programs = {
    modprobe: `[ ! -e "${root}/drivers/$3" ] || . "${root}/drivers/$3"`,
    sleep: "",
    systemctl: "",
    ip: '[ "$1" != -4 ] || exec cat "$SYS/class/net/$6/inet" 2>/dev/null; at=$(readlink "$SYS/class/net/$4"); mv "$at" "${at%/*}/$6"; rm "$SYS/class/net/$4"; ln -s "${at%/*}/$6" "$SYS/class/net/$6"',
  };
  for (const [program, does] of Object.entries(programs)) {
    write(join(bin, program), `#!/bin/sh\necho "${program} $*" >>${root}/done\n${does}`);
    chmodSync(join(bin, program), 0o755);
  }
  const environment = {
    PATH: `${bin}:${process.env["PATH"]}`,
    SYS: sys,
    LIB: scripts,
    RUN: join(root, "run"),
    TMP: join(root, "tmp"),
    PROVISION: join(root, "provision"),
    NEWROOT: join(root, "sysroot"),
  };
  mkdirSync(environment.TMP);
  return {
    sys,
    run: environment.RUN,
    tmp: environment.TMP,
    /** As the kernel unpacks the node's overlay. */
    unpack: (files: readonly PlacedFile[]): string => {
      for (const { place, path, text } of files)
        write(join(root, place === "root" ? "provision/root" : "", path), text);
      return join(environment.PROVISION, "network");
    },
    /** Adds a driver for an alias. The script does to sysfs what the driver would. */
    addDriver: (alias: string, script: string): void => write(join(root, "drivers", alias), script),
    /** Gives the image these files below /usr/lib/systemd. */
    install: (...names: string[]): void => {
      for (const name of names) write(join(environment.NEWROOT, "usr/lib/systemd", name), "");
    },
    shell: (script: string): string =>
      execFileSync("sh", ["-c", script], { env: environment, encoding: "utf8" }),
    describe: (plan: string, mac: string): string =>
      execFileSync("sh", [join(scripts, "describe-network.sh"), mac], {
        env: { ...environment, PLAN: plan },
        encoding: "utf8",
      }),
    done: (): string[] =>
      existsSync(join(root, "done")) ? readFileSync(join(root, "done"), "utf8").trim().split("\n") : [],
  };
}
