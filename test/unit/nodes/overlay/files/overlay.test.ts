import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { OverlayFile } from "../../../../../server/nodes/overlay/files/overlay-file.ts";
import { fc } from "../../../../support/general/fast-check.ts";
import { AppError, errorLocation } from "../../../../../server/base/lib/errors.ts";
import type { Ipv4 } from "../../../../../server/base/lib/ipv4.ts";
import type { Mac } from "../../../../../server/base/lib/mac.ts";
import type { ImageVersion } from "../../../../../server/state/model/image.ts";
import type { ClusterNode, SshHostKey } from "../../../../../server/state/model/node.ts";
import { overlayArchive, overlayFiles } from "../../../../../server/nodes/overlay/files/overlay.ts";
import { storageConfig } from "../../../../../server/nodes/overlay/files/storage.ts";
import type { RaidArray } from "../../../../../server/state/model/settings/settings.ts";
import { encodeSshHostKey } from "../../../../../server/nodes/overlay/files/ssh-host-key.ts";
import type { OverlayInput } from "../../../../../server/nodes/overlay/files/view.ts";
import { createTemplates } from "../../../../../server/base/template/engine.ts";
import { readArchive } from "./read-archive.ts";

const templates = createTemplates(
  join(import.meta.dirname, "../../../../../templates/node"),
  "templates/node",
);
const goldenDirectory = join(import.meta.dirname, "golden");
const scratch = mkdtempSync(join(tmpdir(), "overlay-"));
after(() => rmSync(scratch, { recursive: true }));

function keyNumber(number: number): SshHostKey {
  const bytes = Buffer.alloc(32);
  bytes.writeUInt32BE(number);
  return encodeSshHostKey({ seed: bytes, publicKey: bytes }, `root@${nameNumber(number)}`, number);
}

function nameNumber(number: number): string {
  return `n${String(number).padStart(3, "0")}`;
}

function nodeNumber(number: number): ClusterNode {
  const name = nameNumber(number);
  return {
    id: number,
    name,
    macs: [`52:54:00:00:00:${(number % 256).toString(16).padStart(2, "0")}` as Mac],
    ip: `10.0.${1 + (number >> 8)}.${number & 255}` as Ipv4,
    groups: ["compute"],
    kernelArguments: [],
    machineId: number.toString(16).padStart(32, "0"),
    sshPublicKey: keyNumber(number).publicKey,
    addedAtMs: 0,
  };
}

const nodes = [nodeNumber(2), nodeNumber(3), nodeNumber(10)];

function inputOf(changes: Partial<OverlayInput> = {}): OverlayInput {
  return {
    node: nodes[0] ?? assert.fail(),
    settings: {},
    sshHostKey: keyNumber(2),
    nodes,
    head: { name: "pc1", address: "10.0.1.1" as Ipv4, domain: "rack.example", url: "http://10.0.1.1:8080" },
    authorizedKeys: ["ssh-ed25519 AAAAone admin@desk", 'from="10.0.0.0/8" ssh-rsa AAAAtwo other'],
    token: "it's a token",
    tls: { bootId: "it's a boot ID", authority: "PEM\n" },
    programs: {
      agent: Buffer.from("// agent\n"),
      storage: Buffer.from("// storage\n"),
      mon: Buffer.from("// mon\n"),
      migration: Buffer.from("// migration\n"),
      hardware: Buffer.from("// hardware\n"),
      mexec: Buffer.from("\u007fELF"),
    },
    sharedMount: { source: "10.0.1.1:/shared", options: "vers=4.1" },
    dns: ["10.0.1.1" as Ipv4, "192.0.2.53" as Ipv4],
    search: ["rack1.example", "rack.example"],
    ...changes,
  };
}

function fileOf(files: readonly OverlayFile[], path: string): OverlayFile {
  return files.find((file) => file.path === path) ?? assert.fail(`no ${path}`);
}

function textOf(input: OverlayInput, path: string): string {
  return Buffer.from(fileOf(overlayFiles(templates, input), path).content).toString();
}

describe("files of a node", () => {
  it("bring the storage settings and their program together, and only at boot", () => {
    const storage = { mark: "ab", disks: {}, arrays: {}, filesystems: {} };
    const files = overlayFiles(templates, inputOf({ storage }));
    // An older program would ignore a new field such as `size`, and format the whole disk.
    for (const path of ["/etc/provision/storage.json", "/usr/lib/provision/storage.mjs"])
      assert.equal(fileOf(files, path).live, undefined, path);
  });

  it("scrub a redundant array monthly, unless its setting says otherwise", () => {
    const scrubOf = (array: RaidArray): string | undefined =>
      storageConfig({ arrays: { a: { disks: ["d"], ...array } } }, { mark: "ab", wipe: undefined })?.arrays[
        "a"
      ]?.scrub;
    assert.equal(scrubOf({ level: 5 }), "0 3 1 * *");
    assert.equal(scrubOf({ level: 1, scrub: "@weekly" }), "@weekly");
    assert.deepEqual([scrubOf({ level: 5, scrub: "never" }), scrubOf({ level: 0 })], [undefined, undefined]);
  });

  it("mount /shared and exports from a file server without the options of the head's server", () => {
    const opt = { path: "/opt", mountPoint: "/opt", access: "ro", rootSquash: true, required: true } as const;
    const input = inputOf({
      sharedMount: { source: "10.0.1.1:/shared", options: "vers=4.1,port=2050" },
      sharedSource: "10.0.1.5:/export/shared",
      exports: [{ ...opt, source: "10.0.1.5:/export/opt" }],
    });
    const fstab = textOf(input, "/etc/fstab");
    assert.match(fstab, /^10\.0\.1\.5:\/export\/shared \/shared nfs nosuid,nodev,/m);
    assert.match(fstab, /^10\.0\.1\.5:\/export\/opt \/opt nfs ro,nosuid,nodev,/m);
    assert.doesNotMatch(fstab, /port=|10\.0\.1\.1/);
  });

  it("unmask rpcbind if a mount may use NFSv3, and start rpc.gssd for Kerberos", () => {
    const unitsOf = (source: string, ...options: string[]): string[] =>
      overlayFiles(templates, inputOf({ settings: { mounts: { "/data": { source, options } } } }))
        .filter(({ path, link }) => link !== undefined && /rpc|nfs/.test(path))
        .map(({ link = "" }) => link.replace("/usr/lib/systemd/system/", ""));
    assert.deepEqual(unitsOf("head:/data"), []);
    assert.deepEqual(unitsOf("files:/data", "vers=4.2"), []);
    assert.deepEqual(unitsOf("files:/data"), ["rpcbind.service", "rpcbind.socket"]);
    assert.deepEqual(unitsOf("files:/data", "nfsvers=4", "sec=krb5p"), [
      "auth-rpcgss-module.service",
      "nfs-client.target",
    ]);
    const input = inputOf({
      sharedSource: "files:/shared",
      settings: { mounts: { "/a": { source: "[fd77::5]:/a" }, "/b": { source: "files:/b" } } },
    });
    assert.match(
      textOf(input, "/usr/lib/provision/notify-nfs-servers"),
      /^for server in files fd77::5; do$/m,
    );
  });

  it("follow the image's network renderer and time service, unless the settings name a renderer", () => {
    const system = { networkRenderer: "networkmanager", timeService: "chrony", ssh: true, selinux: true };
    const input = inputOf({
      image: { system } as ImageVersion,
      settings: { interfaces: { lan0: { card: "onboard", port: 1 } } },
      headServers: { time: { servers: ["10.0.1.1"], isHead: false } },
    });
    assert.match(textOf(input, "/etc/NetworkManager/system-connections/provision-lan0.nmconnection"), /lan0/);
    assert.equal(textOf(input, "/etc/chrony/provision.d/head.conf"), "server 10.0.1.1 iburst\n");
    const settings = { ...input.settings, network: { renderer: "ifupdown" } } as const;
    assert.match(textOf({ ...input, settings }, "/provision/network/plan"), /^renderer ifupdown$/m);
  });

  it("are these, with these modes, and the secrets are marked", () => {
    const table = overlayFiles(templates, inputOf()).map(
      ({ place, path, mode, secret }) => `${place} ${mode.toString(8)} ${path}${secret ? " secret" : ""}`,
    );
    assert.deepEqual(table, [
      "root 644 /etc/hostname",
      "root 644 /etc/hosts",
      "root 444 /etc/machine-id",
      "root 644 /etc/fstab",
      "root 644 /etc/resolv.conf",
      "root 644 /etc/ssh/ssh_known_hosts",
      "root 600 /root/.ssh/authorized_keys",
      "root 600 /etc/provision/agent.json secret",
      "root 644 /etc/ssh/sshd_config.d/+provision.conf",
      "root 644 /etc/ssh/sshd_config.d/provision.conf",
      "root 644 /etc/ssh/sshd_config.d/zz-provision.conf",
      "initrd 644 /provision/boot.env",
      "initrd 644 /provision/authority.pem",
      "root 644 /etc/provision/authority.pem",
      "root 600 /etc/ssh/ssh_host_ed25519_key secret",
      "root 644 /etc/ssh/ssh_host_ed25519_key.pub",
      "root 644 /usr/lib/provision/agent.mjs",
      "root 644 /usr/lib/provision/migration.mjs",
      "root 644 /usr/lib/provision/hardware.mjs",
      "root 644 /usr/lib/provision/mon.mjs",
      "root 755 /usr/bin/mon",
      "root 755 /usr/lib/provision/mexec",
      "root 644 /usr/bin/mexec",
      "root 644 /usr/bin/mps",
      "root 644 /usr/bin/mkill",
      "root 644 /usr/bin/mpmake",
      "root 644 /usr/bin/mpcc",
      "root 644 /usr/lib/provision/mpmake/sh",
      "root 755 /usr/lib/provision/hold",
      "root 644 /usr/lib/systemd/system/provision-jobs.service",
      "root 644 /etc/systemd/system/provision-agent.service.d/jobs.conf",
      "root 644 /usr/lib/tmpfiles.d/provision-locale.conf",
      "root 644 /usr/lib/systemd/system/provision-mount-points.service",
      "root 644 /usr/lib/systemd/system/sysinit.target.wants/provision-mount-points.service",
      "root 644 /usr/lib/systemd/system/run-rootfsbase.mount.d/provision.conf",
      "root 644 /usr/lib/systemd/system/reboot.target.d/provision.conf",
      "root 644 /usr/lib/systemd/system/kexec.target.d/provision.conf",
      "root 644 /usr/lib/systemd/system/poweroff.target.d/provision.conf",
      "root 644 /usr/lib/systemd/system/provision-reboot-watchdog.service",
      "root 644 /usr/lib/systemd/system/reboot.target.wants/provision-reboot-watchdog.service",
      "root 644 /usr/lib/systemd/system/kexec.target.wants/provision-reboot-watchdog.service",
      "root 644 /usr/lib/systemd/system/provision-watchdog.service",
      "root 644 /usr/lib/systemd/system/sysinit.target.wants/provision-watchdog.service",
      "root 644 /usr/lib/systemd/system/systemd-.service.d/provision-watchdog.conf",
      "root 644 /etc/security/limits.d/10-provision-memlock.conf",
      "root 644 /usr/lib/systemd/system/provision-agent.service.d/10-provision-memlock.conf",
      "root 644 /usr/lib/systemd/system/provision-ready.service",
      "root 644 /usr/lib/systemd/system/slurmd.service.d/provision-ready.conf",
      "root 755 /usr/lib/provision/keep-job-files",
      "root 644 /usr/lib/systemd/system/systemd-tmpfiles-clean.service.d/provision.conf",
      "root 644 /usr/lib/systemd/system/slurmd.service.d/provision-job-files.conf",
      "root 644 /usr/lib/tmpfiles.d/tmp.conf",
      "root 644 /usr/lib/systemd/logind.conf.d/50-provision-job-files.conf",
    ]);
  });

  it("delay any slurmd until the node is ready, and only a boot installs that", () => {
    const units = "/usr/lib/systemd/system";
    assert.match(
      textOf(inputOf(), `${units}/slurmd.service.d/provision-ready.conf`),
      /^Wants=provision-ready.service\nAfter=provision-ready.service$/m,
    );
    const gate = overlayFiles(templates, inputOf()).filter(({ path }) => path.includes("provision-ready"));
    assert.deepEqual(
      gate.map(({ live }) => live),
      [undefined, undefined],
    );
    const hasMarker = (drain: boolean): boolean =>
      overlayFiles(templates, inputOf({ health: { drain } })).some(
        ({ path }) => path === "/etc/provision/health-drain",
      );
    assert.deepEqual([hasMarker(true), hasMarker(false)], [true, false]);
  });

  it("keep logind from removing a job's shared memory, also without limits for users", () => {
    assert.match(
      textOf(inputOf(), "/usr/lib/systemd/logind.conf.d/50-provision-job-files.conf"),
      /^RemoveIPC=no$/m,
    );
  });

  it("are the same without mexec where the head cannot compile it", () => {
    const input = inputOf();
    const { mexec: _none, ...programs } = input.programs;
    const without = new Set(overlayFiles(templates, { ...input, programs }).map(({ path }) => path));
    const all = overlayFiles(templates, input).map(({ path }) => path);
    assert.deepEqual(
      all.filter((path) => !without.has(path)),
      [
        "/usr/lib/provision/mexec",
        "/usr/bin/mexec",
        "/usr/bin/mps",
        "/usr/bin/mkill",
        "/usr/bin/mpmake",
        "/usr/bin/mpcc",
        "/usr/lib/provision/mpmake/sh",
      ],
    );
  });

  it("mask what is off, whoever describes that unit, and have the system want what is on", () => {
    const services = { "a@b.service": "off", "cron.service": "off", "mine.timer": "on" } as const;
    const files = { "/etc/systemd/system/cron.service": { content: "[Service]\n" } };
    const links = overlayFiles(templates, inputOf({ settings: { files, services } })).flatMap(
      ({ path, link }) => (path.startsWith("/etc/systemd/") && link !== undefined ? [`${path} ${link}`] : []),
    );
    assert.deepEqual(links, [
      "/etc/systemd/system/cron.service /dev/null",
      "/etc/systemd/system/a@b.service /dev/null",
      "/etc/systemd/system/multi-user.target.wants/mine.timer /usr/lib/systemd/system/mine.timer",
    ]);
  });

  it("contain no secret but where it is marked", () => {
    const input = inputOf({ token: "TOKEN-TOKEN" });
    const privateLine = input.sshHostKey.privateKey.split("\n")[2] ?? assert.fail();
    for (const { path, content, secret } of overlayFiles(templates, input)) {
      if (secret) continue;
      const text = Buffer.from(content).toString();
      assert.ok(!text.includes("TOKEN-TOKEN") && !text.includes(privateLine), path);
    }
  });

  // UPDATE_GOLDEN=1 writes them anew; read the difference before committing it.
  for (const { path, content } of overlayFiles(templates, inputOf())) {
    // The programs, the keys and the fixed systemd files come from no template.
    if (
      /^\/usr\/lib\/(?:systemd|tmpfiles|provision\/(?:keep-job-files|hold))|\.(?:mjs|pem)$|ssh_host_|\/(?:mexec|mps|mkill|mpmake|mpcc|mpmake\/sh)$/.test(
        path,
      )
    )
      continue;
    it(`${path} is as agreed`, () => {
      const golden = join(goldenDirectory, path.slice(1).replaceAll("/", "+"));
      if (process.env["UPDATE_GOLDEN"] === "1") writeFileSync(golden, content);
      assert.equal(Buffer.from(content).toString(), readFileSync(golden, "utf8"));
    });
  }

  it("do without a domain and without resolvers", () => {
    const input = inputOf({ head: { ...inputOf().head, domain: "" }, dns: [] });
    assert.ok(!overlayFiles(templates, input).some(({ path }) => path === "/etc/resolv.conf"));
    assert.match(textOf(input, "/etc/hosts"), /^10\.0\.1\.1 pc1\n10\.0\.1\.2 n002\n10\.0\.1\.3 n003\n/m);
    assert.match(textOf(input, "/etc/ssh/ssh_known_hosts"), /^n002,10\.0\.1\.2 ssh-ed25519 \S+$/m);
  });

  it("carry any token safely through shell and JSON", async () => {
    const token = fc.string({ minLength: 1 }).filter((text) => !/[\n\r\0]/.test(text));
    await fc.assert(
      fc.property(token, (token) => {
        const input = inputOf({ token, tls: { bootId: token, authority: "" } });
        const agent = JSON.parse(textOf(input, "/etc/provision/agent.json")) as Record<string, string>;
        assert.deepEqual(agent, {
          url: "http://10.0.1.1:8080/node/2",
          node: "n002",
          token,
          tls: true,
          ports: [],
        });
        const script = `${textOf(input, "/provision/boot.env")}printf '%s\\0%s' "$PROVISION_URL" "$PROVISION_TOKEN"`;
        const printed = execFileSync("sh", { input: script, encoding: "utf8" });
        assert.equal(printed, `http://10.0.1.1:8080/node/2\0${token}`);
      }),
      { numRuns: 20 },
    );
  });

  it("tell the agent which ports are described, so far as it is said where they are", () => {
    const interfaces = { lan1: { card: "onboard", port: 1 }, zn1: { mac: "00:c0:95:00:00:01" }, other: {} };
    const text = textOf(inputOf({ settings: { interfaces } }), "/etc/provision/agent.json");
    assert.deepEqual((JSON.parse(text) as { ports: unknown }).ports, ["lan1", "zn1"]);
  });

  it("let ssh find every node's key by name, full name and address", () => {
    const file = join(scratch, "known_hosts");
    writeFileSync(file, textOf(inputOf(), "/etc/ssh/ssh_known_hosts"));
    for (const node of nodes) {
      for (const host of [node.name, `${node.name}.rack.example`, node.ip]) {
        const found = execFileSync("ssh-keygen", ["-F", host, "-f", file], { encoding: "utf8" });
        assert.ok(found.includes(node.sshPublicKey.split(" ")[1] ?? "-"), host);
      }
    }
  });

  it("are made for 10,000 nodes with a line for each", () => {
    const many = Array.from({ length: 10_000 }, (_, index) => nodeNumber(index + 2));
    const files = overlayFiles(templates, inputOf({ nodes: many }));
    const lines = (path: string): number =>
      Buffer.from(fileOf(files, path).content)
        .toString()
        .split("\n")
        .filter((line) => line.startsWith("n") || line.startsWith("10.")).length;
    assert.equal(lines("/etc/hosts"), 10_001);
    assert.equal(lines("/etc/ssh/ssh_known_hosts"), 10_000);
  });

  it("are refused, with every error, when something would end up where it does not belong", () => {
    const node = nodes[0] ?? assert.fail();
    const bad = inputOf({
      node: { ...node, name: "../../etc", machineId: "short" },
      nodes: [...nodes, { ...node, name: "n004\n10.0.0.9 evil" }],
      token: "a\nb",
      authorizedKeys: ["ok", "one\ntwo"],
      sharedMount: { source: "10.0.1.1:/my shared", options: "a b" },
      head: { name: "p c", address: "10.0.1.1" as Ipv4, domain: "-x", url: "http://h/p" },
    });
    assert.throws(
      () => overlayFiles(templates, bad),
      (error: unknown) => {
        assert.ok(error instanceof AppError && error.code === "invalid");
        assert.deepEqual(error.errors.map(errorLocation), [
          "../../etc.machineId",
          "token",
          "head.url",
          "head.name",
          "head.domain",
          "sharedMount.source",
          "sharedMount.options",
          "authorizedKeys.1",
          "node.name",
          "nodes",
        ]);
        return true;
      },
    );
  });

  it("fail with the template's file and line when a template asks for what there is not", () => {
    writeFileSync(join(scratch, "hostname.hbs"), "A=1\nB={{shell tokken}}\n");
    assert.throws(() => overlayFiles(createTemplates(scratch, "templates/node"), inputOf()), {
      code: "invalid",
      errors: [{ source: "templates/node/hostname.hbs:2", path: [], message: 'undefined variable "tokken"' }],
    });
  });
});

describe("overlay archive", () => {
  it("has every file in its place, in a directory closed to others", () => {
    const files = overlayFiles(templates, inputOf());
    const entries = readArchive(overlayArchive(files).subarray());
    const directories = entries.flatMap((entry) =>
      entry.kind === "directory" && entry.mode !== 0o755 ? [`${entry.mode.toString(8)} ${entry.path}`] : [],
    );
    assert.deepEqual(directories, [
      "700 /provision",
      "700 /provision/root/root",
      "700 /provision/root/root/.ssh",
    ]);
    const unpacked = entries.flatMap((entry): object[] => {
      const { kind, path } = entry;
      if (kind === "directory") return [];
      if (kind === "symlink") return [{ path, target: entry.target }];
      return [{ path, mode: entry.mode, text: Buffer.from(entry.content).toString() }];
    });
    assert.deepEqual(
      unpacked,
      files.map(({ place, path: name, mode, content, link }) => {
        const path = place === "root" ? `/provision/root${name}` : name;
        return link === undefined
          ? { path, mode, text: Buffer.from(content).toString() }
          : { path, target: link };
      }),
    );
  });

  it("is the same bytes for the same files", () => {
    const [one, other] = [1, 2].map(() =>
      Buffer.from(overlayArchive(overlayFiles(templates, inputOf())).subarray()),
    );
    assert.ok(one && other && one.equals(other));
  });

  it("is extracted by cpio with modes", () => {
    const cwd = mkdtempSync(join(scratch, "out-"));
    execFileSync("cpio", ["-i", "--quiet", "--no-absolute-filenames"], {
      input: overlayArchive(overlayFiles(templates, inputOf())).subarray(),
      cwd,
    });
    const modeOf = (path: string): string => (statSync(join(cwd, path)).mode & 0o7777).toString(8);
    assert.equal(modeOf("provision"), "700");
    assert.equal(modeOf("provision/root/etc/provision/agent.json"), "600");
    assert.equal(modeOf("provision/root/root/.ssh"), "700");
    assert.equal(modeOf("provision/root/root/.ssh/authorized_keys"), "600");
    assert.equal(modeOf("provision/root/etc/ssh/ssh_host_ed25519_key"), "600");
    assert.equal(modeOf("provision/root/etc/ssh"), "755");
    assert.equal(readFileSync(join(cwd, "provision/root/etc/hostname"), "utf8"), "n002\n");
    const key = join(cwd, "provision/root/etc/ssh/ssh_host_ed25519_key");
    const publicKey = execFileSync("ssh-keygen", ["-y", "-f", key], { encoding: "utf8" });
    assert.equal(publicKey, readFileSync(`${key}.pub`, "utf8"));
  });
});
