/** The Vagrantfile in real Vagrant. libvirt's built-in test driver takes the place of the daemon; no machine boots. */
import assert from "node:assert/strict";
import { appendFileSync, cpSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, describe, it } from "node:test";
import { provisionCommand, vagrantDirectory } from "../../server/paths.ts";
import { createLibvirtHost, type LibvirtHost } from "../support/installation/libvirt-host.ts";

describe("the Vagrantfile", () => {
  let host: LibvirtHost;
  let project: string;

  before(async () => {
    host = await createLibvirtHost({ daemon: false });
    project = join(host.directory, "my project");
    const init = await host.run([provisionCommand, "vagrant", "init", "--directory", project]);
    assert.equal(init.exitCode, 0, init.all);
  });
  after(() => host?.dispose());

  async function succeeds(words: string, cwd: string, env: Record<string, string> = {}): Promise<string> {
    const dotfiles = cwd === project ? {} : { VAGRANT_DOTFILE_PATH: join(host.directory, "dotfiles") };
    const result = await host.run(["vagrant", ...words.split(" ")], { cwd, env: { ...dotfiles, ...env } });
    assert.equal(result.exitCode, 0, result.all);
    return result.all;
  }

  async function errorOfUp(env: Record<string, string>, prefix: readonly string[] = []): Promise<string> {
    const result = await host.run([...prefix, "vagrant", "up"], { cwd: project, env });
    assert.equal(result.exitCode, 1, result.all);
    assert.doesNotMatch(result.all, /\.rb:\d+/, "no backtrace");
    return result.all;
  }

  function writeProjectWith(machine: string, directory: string): void {
    cpSync(project, directory, { recursive: true });
    const state = join(directory, ".vagrant/machines", machine, "libvirt");
    mkdirSync(state, { recursive: true });
    // The test driver has a domain with this UUID.
    writeFileSync(join(state, "id"), "6695eb01-f6a4-8304-79aa-97f2502e193f");
    writeFileSync(join(state, "vagrant_cwd"), directory);
  }

  it("is valid with the default cluster file and with cabinet.yaml", async () => {
    await succeeds("validate", vagrantDirectory);
    await succeeds("validate", vagrantDirectory, {
      PROVISION_CLUSTER_FILE: "cabinet.yaml",
      PROVISION_FIRMWARE: "bios,uefi",
    });
  });

  it("defines the head and the requested number of nodes in a user's project", async () => {
    const status = await succeeds("status", project, { PROVISION_NODES: "3" });
    assert.deepEqual(status.match(/^\S+(?= +not created \(libvirt\))/gm), ["pc1", "n001", "n002", "n003"]);
  });

  it("defines a standby and a witness for two heads", async () => {
    const env = { PROVISION_HEADS: "2", PROVISION_NODES: "1" };
    const status = await succeeds("status", project, env);
    assert.deepEqual(status.match(/^\S+(?= +not created \(libvirt\))/gm), ["pc1", "pc2", "witness", "n001"]);
  });

  it("reports an error in the cluster file with its line", async () => {
    writeFileSync(join(project, "bad.yaml"), "version: 1\nnodes:\n  n001: { macs: [nonsense] }\n");
    assert.match(await errorOfUp({ PROVISION_CLUSTER_FILE: "bad.yaml" }), /bad\.yaml:3/);
  });

  it("shows how to install a missing plugin", async () => {
    assert.match(await errorOfUp({ VAGRANT_NO_PLUGINS: "1" }), /apt-get install vagrant-libvirt/);
  });

  it("shows how to start libvirt, and starts no node", async () => {
    const output = await errorOfUp({
      LIBVIRT_DEFAULT_URI: `qemu+unix:///system?socket=${host.directory}/absent`,
    });
    assert.match(output, /Cannot connect to libvirt[^]*systemctl start libvirtd/);
    assert.match(output, /n001: Not starting, because pc1 failed/);
  });

  it("shows how to get permission for libvirt's socket", async () => {
    mkdirSync(join(host.directory, "closed"), { mode: 0 });
    const output = await errorOfUp(
      { LIBVIRT_DEFAULT_URI: `qemu+unix:///system?socket=${host.directory}/closed/socket` },
      ["setpriv", "--bounding-set=-dac_override,-dac_read_search"],
    );
    assert.match(output, /no permission to use libvirt[^]*usermod --append --groups libvirt/);
  });

  it("leaves a missing storage pool to the plugin, and shows how to get a missing box", async () => {
    const output = await errorOfUp({ LIBVIRT_DEFAULT_URI: "test:///default" });
    assert.match(
      output,
      /box provision-head is not installed[^]*sudo provision vagrant box[^]*vagrant box add/,
    );
  });

  it("uses the pool that has the default directory, and explains a machine that it has no record of", async () => {
    const directory = join(host.directory, "used");
    cpSync(project, directory, { recursive: true });
    writeFileSync(
      join(directory, "host.xml"),
      `<node>
        <pool type="dir"><name>images</name><target><path>/var/lib/libvirt/images</path></target></pool>
        <domain type="test"><name>old_pc1</name><memory>8192</memory><os><type>hvm</type></os></domain>
      </node>`,
    );
    appendFileSync(
      join(directory, "Vagrantfile"),
      `Vagrant.configure("2") { |c| c.vm.define("pc1") { |m| m.vm.provider(:libvirt) { |l| l.default_prefix = "old_" } } }
      ProvisionCluster::Checks.define_singleton_method(:box) { |machine, _| puts "pool #{machine.provider_config.storage_pool_name}" }`,
    );
    const env = { LIBVIRT_DEFAULT_URI: `test://${directory}/host.xml` };
    const { all } = await host.run(["vagrant", "up", "pc1"], { cwd: directory, env });
    assert.match(all, /^pool images$/m);
    assert.match(all, /undefine old_pc1/);
  });

  it("leaves the machines of the original alone in a copy, but not after a move", async () => {
    const [original, copy] = [join(host.directory, "original"), join(host.directory, "copy")];
    writeProjectWith("pc1", original);
    cpSync(original, copy, { recursive: true });
    const options = { cwd: copy, env: { LIBVIRT_DEFAULT_URI: "test:///default" } };
    assert.match((await host.run(["vagrant", "status", "n001"], options)).all, /is a copy of .*original/);
    rmSync(original, { recursive: true });
    assert.match((await host.run(["vagrant", "status", "n001"], options)).all, /n001 +not created/);
  });

  it("starts the pool before it destroys a machine, as after a restart of the host", async () => {
    const cwd = join(host.directory, "restarted");
    writeProjectWith("n001", cwd);
    // The test driver's state lasts only as long as the process.
    appendFileSync(
      join(cwd, "Vagrantfile"),
      `require "libvirt"
      $libvirt = Libvirt.open("test:///default")
      pool = $libvirt.define_storage_pool_xml("<pool type='dir'><name>default</name><target><path>/a</path></target></pool>")
      VagrantPlugins::ProviderLibvirt::Action::DestroyDomain.define_method(:call) { |_| puts "active: #{pool.active?}" }`,
    );
    const env = { LIBVIRT_DEFAULT_URI: "test:///default" };
    assert.match(
      (await host.run(["vagrant", "destroy", "--force", "n001"], { cwd, env })).all,
      /active: true/,
    );
  });

  it("destroys the disks that have lost their machines, also in a pool with another name", async () => {
    const cwd = join(host.directory, "stale");
    cpSync(project, cwd, { recursive: true });
    const volumes = ["old_pc1.img", "old_n001-sda.qcow2", "old_n0010-sda.qcow2"].map(
      (name) => `<volume><name>${name}</name><capacity>1024</capacity><target/></volume>`,
    );
    writeFileSync(
      join(cwd, "host.xml"),
      `<node><pool type="dir">
        <name>images</name><target><path>/var/lib/libvirt/images</path></target>${volumes.join("")}
      </pool></node>`,
    );
    appendFileSync(
      join(cwd, "Vagrantfile"),
      `Vagrant.configure("2") do |c|
        %w[pc1 n001].each { |name| c.vm.define(name) { |m| m.vm.provider(:libvirt) { |l| l.default_prefix = "old_" } } }
      end`,
    );
    const env = { LIBVIRT_DEFAULT_URI: `test://${cwd}/host.xml` };
    const { all } = await host.run(["vagrant", "destroy", "--force"], { cwd, env });
    assert.match(all, /pc1: Remove stale volume/);
    assert.deepEqual(all.match(/(?<=Removing the stale disk )\S+qcow2/g), ["old_n001-sda.qcow2"]);
  });

  it("gives libvirt valid XML although the project's path has an ampersand", async () => {
    const cwd = join(host.directory, "R&D");
    cpSync(project, cwd, { recursive: true });
    appendFileSync(
      join(cwd, "Vagrantfile"),
      "ProvisionCluster::Checks.define_singleton_method(:box) { |machine, _| abort machine.provider_config.description }",
    );
    const env = { LIBVIRT_DEFAULT_URI: "test:///default" };
    assert.match((await host.run(["vagrant", "up", "pc1"], { cwd, env })).all, /R&amp;D\/Vagrantfile/);
  });

  it("cuts the head's power with halt --force", async () => {
    const cwd = join(host.directory, "cut");
    writeProjectWith("pc1", cwd);
    // The plugin halts only a machine whose address it knows.
    appendFileSync(
      join(cwd, "Vagrantfile"),
      'VagrantPlugins::ProviderLibvirt::Driver.define_method(:get_ipaddress) { |*| "127.0.0.1" }',
    );
    const env = { LIBVIRT_DEFAULT_URI: "test:///default" };
    const { all } = await host.run(["vagrant", "halt", "--force", "pc1"], { cwd, env });
    assert.match(all, /Halting domain/);
    assert.doesNotMatch(all, /shutdown/);
  });

  it("uses the system's libvirt although the default is a session, as on Fedora", async () => {
    const home = join(host.directory, "fedora");
    mkdirSync(home);
    writeFileSync(
      join(home, "Vagrantfile"),
      'Vagrant.configure("2") { |c| c.vm.provider(:libvirt) { |l| l.qemu_use_session = true } }',
    );
    const env = { VAGRANT_HOME: home, LIBVIRT_DEFAULT_URI: "qemu:///session", LIBVIRT_AUTOSTART: "0" };
    assert.match(await errorOfUp(env), /Cannot connect to libvirt at qemu:\/\/\/system/);
  });

  it("takes a site in a clone, and hides the state from Git", async () => {
    rmSync(join(project, ".vagrant"), { recursive: true });
    await succeeds("validate", project, {
      PATH: `${dirname(provisionCommand)}:${process.env["PATH"]}`,
      PROVISION_CLUSTER_FILE: join(vagrantDirectory, "../examples/site"),
    });
    const check = "git init && git check-ignore .vagrant/provision/node_key";
    assert.equal((await host.run(["sh", "-c", check], { cwd: project })).exitCode, 0);
  });
});
