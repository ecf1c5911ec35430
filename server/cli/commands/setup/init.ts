import { chmodSync, existsSync, mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { type Command, InvalidArgumentError, Option } from "commander";
import { foreignFilesForNewState, foreignFilesForSocket } from "../../../state/store/head-areas.ts";
import { refuseForeignFiles } from "../../../base/os/ownership.ts";
import { leaseFile } from "../../../state/store/state-files.ts";
import { checkExportedDirectories } from "../../../state/config/export-directory.ts";
import { loadUsableConfig, markInitialized, parseConfig } from "../../../state/config/load.ts";
import { checkMachine, readMachineNetwork } from "../../../state/config/machine.ts";
import { type ConfigValues, newHeadValues, renderConfigFile } from "../../../state/config/template.ts";
import type { Config } from "../../../state/config/config.ts";
import { serverNames } from "../../../admin/doctor/server-problems.ts";
import { AppError, errorLocation, orUndefined } from "../../../base/lib/errors.ts";
import { loaderImage } from "../../../state/model/arch.ts";
import { replaceFile } from "../../../base/os/files.ts";
import { ask } from "../../prompt.ts";
import { act, collect, collectList, type CommandText, define, wholeNumber } from "../../define.ts";
import { besideOtherServers, type DhcpFlags } from "./init-dhcp.ts";
import { importPackagedImage } from "./init-image.ts";
import { chooseServers, type ServerChoice } from "./init-servers.ts";
import { flagOfKey, type InitFlags, valuesOf } from "./init-values.ts";
import { flagsOf, type Proposal, proposals, proposalsOf } from "./proposal.ts";
import { usageError } from "../../output/errors.ts";
import { checkOutput } from "../../output-file.ts";
import type { Run, CliContext } from "../../run.ts";

const text: CommandText = {
  summary: "create the head's configuration file and database",
  description: `Writes a commented configuration file (--config, default /etc/provision/provision.yaml) and creates the directories and the database. All values are validated, also against this machine's network, before anything is written. An existing file is overwritten only with --force, which keeps its nicNumbering.

The head serves exactly one network interface. With --interface, the address, subnet and pool default to values derived from that interface. Without it, init proposes an interface that has a private address and asks for confirmation. If there are several candidates, or no terminal, it only prints the commands that you could run.

init first probes the network for another DHCP server. If it finds one, stop that server, or choose --proxy (the other server assigns addresses and the head supplies only boot information) or --second-dhcp-server (both assign addresses). If init cannot probe, for example without root privileges or a link, it requires --pool or --proxy.

init turns on the head's DNS server, NAT, NTP server and collection of node logs, and prints the reason for each that it leaves off: its port is in use, its package is missing, or the network already has one (--dns, --router, --proxy).

If the package provision-node-image is installed, init also imports its debian-13 into the image store, so that no image has to be built.`,
  examples: [
    [
      "sudo provision init --interface eth1",
      "use the address and subnet of eth1, with a pool near the end of the subnet",
    ],
    [
      "sudo provision init --interface eth1 --address 10.0.1.1 --subnet 10.0.1.0/24 --pool 10.0.1.200-10.0.1.250",
      "specify all network values",
    ],
    [
      "sudo provision init --interface eth1 --export /home --export /opt:ro",
      "share the home directories, and /opt read-only",
    ],
    ["sudo provision init", "propose an interface and ask for confirmation"],
    ["sudo provision init --interface eth1 --proxy", "run alongside an existing DHCP server"],
    ["sudo provision init --interface eth1 --without nat", "do not let nodes reach other networks"],
    ["sudo provision init --interface eth1 --dry-run", "print the configuration without writing it"],
  ],
  exitStatus: [
    "0  success",
    "1  failure, or the configuration file already exists",
    "2  usage error or invalid value; nothing was written",
  ],
};

type Options = InitFlags & DhcpFlags & { force?: boolean; without?: readonly string[] };

export function addInit(program: Command, context: CliContext): void {
  const command = define(program, "init", text);
  addFlags(command);
  act<Options>(command, text, "changes", context, async (run) => {
    const file = run.options.config ?? run.context.env["PROVISION_CONFIG"] ?? "/etc/provision/provision.yaml";
    if (existsSync(file) && run.options.force !== true && run.options.dryRun !== true) {
      throw new AppError("conflict", `${file} already exists`, {
        hint: "--force to overwrite it, or --dry-run to print the new configuration",
      });
    }
    if (run.options.dryRun !== true) checkOutput(run, file, { isConfiguration: true });
    // The servers are chosen below, because each depends on this machine.
    const values = {
      ...newHeadValues,
      ...(await settle(run)),
      ...existingNumbering(file),
      networkServices: {},
    };
    check(renderConfigFile(values), file); // before anybody is asked by an interface that may not be up
    const settled = await besideOtherServers(run, values);
    const { without = [] } = run.options;
    const services = await chooseServers(
      check(renderConfigFile(settled), file),
      without,
      context.env["PATH"] ?? "",
    );
    const content = renderConfigFile({
      ...settled,
      networkServices: services.switches,
      // The network of a proxyDHCP head has other people's machines, which must not wait in its loader.
      ...(settled.dhcpMode === "proxy" && { unknownMachines: "serial" }),
    });
    const config = check(content, file);
    await checkForeignFiles(run, config);
    if (run.options.dryRun === true) run.terminal.out(content.trimEnd());
    else await write(run, config, content, services);
  });
}

/** Returns the numbering of the file that is overwritten, because the inventory's port numbers depend on it. */
function existingNumbering(file: string): Pick<ConfigValues, "nicNumbering"> {
  const config = orUndefined(() => loadUsableConfig(file).config);
  return config === undefined ? {} : { nicNumbering: config.nicNumbering ?? "pci" };
}

function addFlags(command: Command): void {
  command
    .option("--interface <name>", "network interface that connects to the nodes")
    .option("--address <ip>", "IP address of the head (default: the interface's address)")
    .option("--subnet <subnet>", "subnet of the nodes, as ADDRESS/PREFIX (default: the interface's subnet)")
    .option(
      "--pool <first-last>",
      "DHCP pool for machines that are not in the inventory (default: .200 to .250 in a /24, scaled for other sizes)",
    )
    .option("--proxy", "proxyDHCP mode: another DHCP server assigns the addresses")
    .addOption(
      new Option(
        "--second-dhcp-server",
        "assign addresses although another DHCP server does, and reject none of its clients; needs a --pool outside its range",
      ).conflicts("proxy"),
    )
    .option("--domain <name>", "DNS domain of the nodes (default: cluster.lan)")
    .option("--router <ip>", "default gateway of the nodes (default: the head, with NAT)")
    .option(
      "--dns <ips>",
      "DNS servers of the nodes, comma-separated or repeated (default: the head)",
      collectList,
    )
    .option(
      "--without <services>",
      `network services to leave off: ${serverNames.join(", ")}; comma-separated or repeated`,
      serviceList,
    )
    .option("--lease-seconds <seconds>", "DHCP lease time (default: 3600)", wholeNumber(0, 999_999_999))
    .option("--image <image>", "image for nodes and groups that do not set one (default: debian-13)")
    .option("--image-store <directory>", "directory for images (default: /var/lib/provision/images)")
    .option(
      "--state-directory <directory>",
      "directory for the database and its backups (default: /var/lib/provision)",
    )
    .option(
      "--shared-directory <directory>",
      "directory that nodes mount as /shared, or none (default: /srv/provision/shared)",
    )
    .option(
      "--export <directory[:ro]>",
      "also export this directory, such as /home; nodes mount it at the same path; repeatable",
      collect,
    )
    .option("--loader-directory <directory>", "directory with the boot loaders (default: /usr/lib/ipxe)")
    .option(
      "--raspberry-pi-directory <directory>",
      "directory with Raspberry Pi boot files (default: none, which disables Raspberry Pi boot)",
    )
    .option("--socket <path>", "Unix socket of the API (default: /run/provision/api.sock)")
    .option(
      "--authorized-key <key>",
      "SSH public keys that can log in as root on every node, as in authorized_keys; repeatable",
      collect,
    )
    .option(
      "--nfs-backend <name>",
      "NFS server: kernel, ganesha or auto (default: auto, which prefers the kernel server)",
    )
    .option(
      "--dhcp-port <port>",
      "UDP port for DHCP (default: 67, the only port that firmware uses)",
      wholeNumber(0, 999_999_999),
    )
    .option(
      "--boot-server-port <port>",
      "UDP port for the PXE boot server (default: 4011)",
      wholeNumber(0, 999_999_999),
    )
    .option(
      "--tftp-port <port>",
      "UDP port for TFTP (default: 69, the only port that firmware uses)",
      wholeNumber(0, 999_999_999),
    )
    .option(
      "--tftp-single-port",
      "also send TFTP data from the TFTP port, for firewalls that block other ports",
    )
    .option("--http-port <port>", "TCP port for HTTP (default: 8080)", wholeNumber(0, 999_999_999))
    .option("--nfs-port <port>", "TCP port for NFS (default: 2049)", wholeNumber(0, 999_999_999))
    .option("--force", "overwrite an existing configuration file; the database is preserved");
}

function serviceList(value: string, before: readonly string[] | undefined): readonly string[] {
  const names = collectList(value, before);
  if (names.every((name) => serverNames.some((known) => known === name))) return names;
  throw new InvalidArgumentError(`Expected one or more of ${serverNames.join(", ")}.`);
}

/** The flags' values, with what an interface of this machine adds to them. */
async function settle(run: Run<Options>): Promise<ConfigValues> {
  const { options } = run;
  const machine = readMachineNetwork();
  const { interface: name, address } = options;
  if (name !== undefined && !machine.exists(name)) {
    const known = Object.keys(machine.interfaces).filter((other) => other !== "lo");
    throw usageError(
      "--interface",
      `${name} does not exist; active interfaces on this machine: ${known.join(", ") || "none"}`,
    );
  }
  const found = name === undefined ? proposals(machine) : proposalsOf(name, machine);
  const named = found.filter((proposal) => proposal.address === address);
  if (named.length === 1) return valuesOf(options, named[0]);
  if (name === undefined) return valuesOf(options, await choose(run, found));
  return valuesOf(options, address === undefined ? found[0] : undefined);
}

async function choose(run: Run<Options>, found: readonly Proposal[]): Promise<Proposal> {
  const [first, ...others] = found;
  const needed = "required: specify the network interface that connects to the nodes";
  if (first === undefined) {
    const hint = "assign a private IP address to an interface, then run: provision init --interface NAME";
    throw usageError("--interface", needed, hint);
  }
  const lines = found.map((proposal) => `provision init ${flagsOf(proposal)}`);
  if (!run.terminal.interactive || others.length > 0) {
    throw usageError("--interface", needed, lines.join("\n     "));
  }
  const isYes = await ask(`${flagsOf(first)}\nServe nodes on ${first.interface} with these values? [y/N] `);
  if (isYes) return first;
  throw usageError("", "cancelled; nothing was written", lines[0]);
}

/** The errors name the flag to change, since the file is not there yet. */
function check(content: string, file: string): Config {
  try {
    const config = parseConfig(content, file);
    checkMachine(config, readMachineNetwork());
    checkExportedDirectories(config);
    return config;
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
    const errors = error.errors.map((each) => ({
      path: [flagOfKey(errorLocation(each))],
      message: each.message,
    }));
    const hint = error.hint === undefined ? {} : { hint: error.hint };
    const message = "cannot create the configuration: some values are invalid";
    throw new AppError(error.code, message, { errors, cause: error, ...hint });
  }
}

/** Refuses the foreign files with which the head cannot start, and warns about those that block a single feature. */
async function checkForeignFiles(run: Run<Options>, config: Config): Promise<void> {
  // With the leases of an earlier head, the error about its lost database is more useful.
  const hasLeases = existsSync(leaseFile(config.stateDirectory));
  refuseForeignFiles([
    ...(hasLeases ? [] : foreignFilesForNewState(config.stateDirectory)),
    ...foreignFilesForSocket(config.socket),
  ]);
  const { foreignFileChecks } = await import("../../../admin/doctor/foreign-file-checks.ts");
  for (const { message } of foreignFileChecks(config)) run.terminal.err(`provision: warning: ${message}`);
}

async function write(
  run: Run<Options>,
  config: Config,
  content: string,
  services: ServerChoice,
): Promise<void> {
  for (const directory of [dirname(config.file), config.imageStore]) {
    mkdirSync(directory, { recursive: true });
  }
  // Every user may write to a new shared directory, as to /tmp. An existing one keeps its mode.
  if (
    config.sharedDirectory !== undefined &&
    mkdirSync(config.sharedDirectory, { recursive: true }) !== undefined
  )
    chmodSync(config.sharedDirectory, 0o1777);
  mkdirSync(config.stateDirectory, { recursive: true, mode: 0o755 });
  // If a head is running or the database is lost, the previous configuration stays.
  const { openCore } = await import("../../../wiring/core.ts");
  const core = await openCore(config, { log: run.log(), purpose: "init" });
  await core.close();
  replaceFile(config.file, content);
  markInitialized(config.file);
  const image = await importPackagedImage(run, config);
  if (run.options.json === true)
    run.json({
      config: config.file,
      stateDirectory: config.stateDirectory,
      networkServices: services.switches,
    });
  else {
    const file = run.options.config;
    run.terminal.out([...services.summary, ...image].join("\n"));
    const hasImage = image.length > 0 && config.image === loaderImage.name;
    run.terminal.out(nextSteps(config, file === undefined ? "" : ` --config ${file}`, hasImage));
  }
}

function nextSteps(config: Config, flag: string, hasImage: boolean): string {
  const steps = [
    ...(hasImage
      ? []
      : [[`build-image ${config.image.split("@")[0]}`, "build the node image (takes a few minutes)"]]),
    ["doctor", "check that the head has everything it needs"],
    ["serve", "start the head"],
    ["list-discovered", "list the machines that have tried to boot"],
    ["help add-node", "learn how to add them as nodes"],
  ].map(([words = "", meaning = ""]) => {
    const line = `provision ${words}${words.startsWith("help") ? "" : flag}`;
    return [line, meaning] as const;
  });
  const width = Math.max(...steps.map(([line]) => line.length));
  return [
    `${config.file} and the database in ${config.stateDirectory} are ready.`,
    "Next:",
    ...steps.map(([line, meaning]) => `  ${line.padEnd(width)}   ${meaning}`),
  ].join("\n");
}
