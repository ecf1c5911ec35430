import type { Command } from "commander";
import { defineSubsystem } from "../../root-command.ts";
import type { CliContext } from "../../run.ts";
import { addVagrantBox } from "./vagrant-box.ts";
import { addVagrantInit } from "./vagrant-init.ts";
import { addVagrantMachines } from "./vagrant-machines.ts";

export function addVagrant(program: Command, context: CliContext): void {
  const vagrant = defineSubsystem(
    program,
    "vagrant",
    "prepare a Vagrant test cluster: a head VM and diskless nodes",
    `Prepares a test cluster for Vagrant with the libvirt provider. The head (pc1) is a virtual machine with Provision installed from its package, and the nodes boot from it over an isolated network.

Build the head's box once with \`provision vagrant box\`, write a project with \`provision vagrant init\`, then run \`vagrant up\`.`,
  );
  addVagrantBox(vagrant, context);
  addVagrantInit(vagrant, context);
  addVagrantMachines(vagrant, context);
}
