/** A head VM and two nodes under real Vagrant and libvirt, from building the box to `vagrant destroy`; then the example site with one node. */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it, type TestContext } from "node:test";
import { execa } from "execa";
import { renderConfigFile } from "../../server/state/config/template.ts";
import { provisionCommand } from "../../server/paths.ts";
import {
  createLibvirtHost,
  type HostCommand,
  type LibvirtHost,
} from "../support/installation/libvirt-host.ts";
import { storeOnBase } from "../support/images/private-store.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { until } from "../support/general/until.ts";

/** No virtual machine has the disk or the TPM of n001. */
const clusterFile = `version: 1
groups:
  compute:
    settings:
      files: { /etc/motd: { template: motd }, /opt/site: { from: files } }
nodes:
  n001:
    macs: ["52:54:00:77:00:01"]
    groups: [compute]
    settings:
      interfaces: { lan0: { card: onboard, port: 1 }, zn0: { card: znyx, port: 1 } }
      disks: { ssd: { model: Samsung SSD 870 EVO 1TB, bus: sata, count: 1 } }
      filesystems: { /data: { on: { disk: ssd }, type: ext4 } }
      tpm: { required: true }
  n002: { serial: 7XK4Q93, groups: [compute] }
`;

let host: LibvirtHost;
let project: string;

async function run(argv: readonly string[], options: HostCommand = {}): Promise<string> {
  const result = await host.run(argv, options);
  assert.equal(result.exitCode, 0, `${argv.join(" ")}:\n${result.all.slice(-6000)}`);
  return result.stdout;
}

async function vagrant(t: TestContext, words: string, env: Record<string, string> = {}): Promise<string> {
  const startedAtMs = performance.now();
  const output = await run(["vagrant", ...words.split(" ")], { cwd: project, env });
  t.diagnostic(`vagrant ${words}: ${Math.round((performance.now() - startedAtMs) / 1000)} s`);
  return output;
}

const ssh = (machine: string, command: string): Promise<string> =>
  run(["vagrant", "ssh", machine, "--no-tty", "-c", command], { cwd: project });

describe("a Vagrant cluster", timeLimit(7200), () => {
  async function states(t: TestContext): Promise<string[]> {
    const rows = (await vagrant(t, "status")).matchAll(/^(\S+) +(.+) \(libvirt\)$/gm);
    return [...rows].map(([, name, state]) => `${name} ${state}`);
  }

  /** Starts a head on the host itself, in the subnet that the cluster also uses. */
  async function startHostHead(): Promise<void> {
    await run(["sh", "-c", "ip link add lan type veth; ip link set veth0 up; ip link set lan up"]);
    await run("ip address add 10.77.0.1/24 dev lan".split(" "));
    const config = join(host.directory, "provision.yaml");
    const values = {
      interface: "lan",
      address: "10.77.0.1",
      subnet: "10.77.0.0/24",
      pool: "10.77.0.200-10.77.0.249",
      stateDirectory: join(host.directory, "state"),
      sharedDirectory: join(host.directory, "shared"),
      socket: join(host.directory, "api.sock"),
      nfsBackend: "none",
      headAgent: false,
    };
    writeFileSync(config, renderConfigFile(values));
    const ended = host.run([provisionCommand, "serve", "--config", config]).then(({ all }) => all);
    const serves = until("the host's head", async () => /%lan:67 /.test(await run(["ss", "-lun"])));
    assert.equal(await Promise.race([serves.then(() => "serves"), ended]), "serves");
  }

  before(async () => {
    host = await createLibvirtHost({ daemon: true });
    project = join(host.directory, "my project");
    // The namespaces cannot reach Debian's archive, so a first build outside them fills the cache.
    const file = join(host.directory, "head.box");
    await execa(provisionCommand, ["vagrant", "box", "--output", file]);
    rmSync(file);
    await run([provisionCommand, "vagrant", "box"]);
    await run([provisionCommand, "vagrant", "init", "--directory", project]);
    mkdirSync(join(project, "templates"));
    mkdirSync(join(project, "files"));
    writeFileSync(join(project, "templates/motd.hbs"), "first {{node.name}}\n");
    symlinkSync("/only/on/nodes", join(project, "files/link"));
    writeFileSync(join(project, "cluster.yaml"), clusterFile);
    await run([provisionCommand, "vagrant", "init", project, "--directory", project, "--force"]);
    await startHostHead();
  });
  after(() => host?.dispose());

  it("creates the storage pool, and has /vagrant after a failed set-up", async () => {
    writeFileSync(join(project, "cluster.yaml"), clusterFile.replace("template: motd", "template: typo"));
    const result = await host.run(["vagrant", "up", "pc1"], { cwd: project });
    writeFileSync(join(project, "cluster.yaml"), clusterFile);
    assert.match(result.all, /typo[^]*Setting up Provision on pc1 failed/);
    assert.equal(await ssh("pc1", "ls /vagrant/templates"), "motd.hbs");
  });

  it("boots a BIOS and a UEFI node, while another head runs on the host", async (t) => {
    const output = await vagrant(t, "up", { PROVISION_FIRMWARE: "bios,uefi", PROVISION_TIMEOUT: "1200" });
    assert.match(output, /n001: +\d+ s +offered .*\(bios\)[^]*n001: The node is up/);
    assert.match(output, /n002: +\d+ s +offered .*\(uefi-x64\)[^]*n002: The node is up/);
    assert.deepEqual(await states(t), ["pc1 running", "n001 running", "n002 running"]);
    assert.match(await ssh("pc1", "hostname; dpkg --search /usr/bin/provision"), /^pc1\nprovision: /);
  });

  it("gives a node its ZNYX card, its file system and the site's links", async () => {
    const command =
      "ls /sys/bus/pci/drivers/tulip | grep -c :; findmnt -no FSTYPE /data; readlink /opt/site/link";
    assert.equal(await ssh("n001", command), "4\next4\n/only/on/nodes");
  });

  it("applies an edited template to a running node", async (t) => {
    writeFileSync(join(project, "templates/motd.hbs"), "second {{node.name}}\n");
    await vagrant(t, "provision");
    const command = "for i in $(seq 60); do grep second /etc/motd && exit; sleep 2; done; exit 1";
    assert.equal(await ssh("n002", command), "second n002");
  });

  it("skips the snapshot of a diskless node", async (t) => {
    assert.match(await vagrant(t, "snapshot save n002 before"), /n002 has no disk/);
  });

  it("runs a job from one node on the other", async () => {
    // A node joins the cluster shortly after it is up.
    const command = "for i in $(seq 60); do mexec -n n002 hostname && exit; sleep 2; done; exit 1";
    assert.equal(await ssh("n001", command), "n002");
  });

  it("halts and starts again with the same firmware", async (t) => {
    // On a slow host, systemd stops waiting for the NIC before udev has announced it.
    const dropIns = "/etc/systemd/system/sys-subsystem-net-devices-eth1.device.d";
    await ssh(
      "pc1",
      `sudo mkdir ${dropIns}; printf '[Unit]\\nJobRunningTimeoutSec=1ms\\n' | sudo tee ${dropIns}/slow.conf`,
    );
    await vagrant(t, "halt");
    assert.deepEqual(await states(t), ["pc1 shutoff", "n001 shutoff", "n002 shutoff"]);
    // The pool that the plugin has created is inactive after a restart of the host.
    await run(["virsh", "pool-destroy", "default"]);
    const output = await vagrant(t, "up");
    assert.match(output, /n001: The node is up/);
    assert.match(output, /n002: +\d+ s +offered .*\(uefi-x64\)[^]*n002: The node is up/);
    assert.doesNotMatch(output, /Applying the site/);
  });

  it("explains a time-out, and keeps the node", async (t) => {
    const env = { PROVISION_TIMEOUT: "5" };
    const result = await host.run(["vagrant", "reload", "--force", "n001"], { cwd: project, env });
    assert.equal(result.exitCode, 1, result.all);
    assert.match(result.all, /n001 did not come up within 5 s\.\n\n.*n001[^]*The machine was not removed/);
    assert.ok((await states(t)).includes("n001 running"));
  });

  it("leaves nothing behind after destroy", async (t) => {
    await vagrant(t, "destroy --force");
    assert.equal(
      (await run(["virsh", "--quiet", "list --all; net-list --all; vol-list default"])).trim(),
      "",
    );
    assert.doesNotMatch(await run(["ip", "link"]), /virbr|vnet/);
    assert.doesNotMatch(await run(["ps", "-eo", "comm"]), /qemu|dnsmasq|ssh/);
    assert.ok(!existsSync(join(project, ".vagrant/provision")));
  });
});

describe("the example site through power cuts of its head", timeLimit(7200), () => {
  const queue = "/var/lib/provision/slurm/queue";
  const eventually = (condition: string): string =>
    `for i in $(seq 300); do ${condition} && exit; sleep 2; done; squeue -tall; provision status; exit 1`;

  /** Returns the job's ID after two seconds. slurmctld saves its list of jobs at once, unless it has just done so. */
  const submit = (name: string, flags: string): Promise<string> =>
    ssh(
      "pc1",
      `sbatch --parsable -J ${name} -w n001 -o /shared/${name}-%a ${flags} --wrap 'sleep 20; echo finished' && sleep 2 &&
        (${eventually(`sudo grep -q ${name} ${queue}/job_state`)})`,
    );

  async function cutPower(t: TestContext): Promise<void> {
    await vagrant(t, "halt --force pc1");
    await vagrant(t, "up");
    await ssh("pc1", eventually("scontrol ping"));
  }

  before(async () => {
    host = await createLibvirtHost({ daemon: true });
    project = join(host.directory, "site");
    cpSync(join(import.meta.dirname, "../../examples/site"), project, { recursive: true });
    const file = join(host.directory, "site.box");
    const store = await storeOnBase("example-site");
    await execa(provisionCommand, ["vagrant", "box", project, "--image-store", store, "--output", file]);
    await run(["vagrant", "box", "add", "--name", "provision-head", file]);
    rmSync(file);
    await run([provisionCommand, "vagrant", "init", project, "--directory", project]);
  });
  after(() => host?.dispose());

  it("runs a job on one node", async (t) => {
    await vagrant(t, "up", { PROVISION_NODES: "n001" });
    await ssh("pc1", eventually("sinfo -hN -n n001 -o %T | grep -x idle"));
    assert.equal(await ssh("pc1", "srun -w n001 hostname"), "n001");
  });

  it("finishes a job that was submitted two seconds before", async (t) => {
    // The node has one CPU, so one task runs during the cut, and the other needs the script afterwards.
    await submit("kept", "--array=1-2");
    await cutPower(t);
    await ssh("pc1", eventually('[ "$(cat /srv/provision/shared/kept-[12] | grep -cx finished)" = 2 ]'));
    assert.equal(await ssh("pc1", "srun -w n001 hostname"), "n001");
    assert.doesNotMatch(await ssh("pc1", "provision status || true"), /damaged/);
  });

  it("fails and names a job whose script is empty", async (t) => {
    const id = await submit("emptied", "--hold");
    await ssh("pc1", `sudo truncate -cs 0 ${queue}/hash.${Number(id) % 10}/job.${id}/script && sync`);
    await cutPower(t);
    assert.equal(await ssh("pc1", `squeue -h -tall -j ${id} -o %T`), "FAILED");
    assert.equal(await ssh("pc1", "srun -w n001 hostname"), "n001");
    assert.match(
      await ssh("pc1", "provision status || true"),
      new RegExp(`these jobs are lost: ${id}$`, "m"),
    );
  });
});
