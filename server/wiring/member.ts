// The wiring of a head that is one of a pair.
import { networkInterfaces } from "node:os";
import { asMember, type Config } from "../state/config/config.ts";
import { readDataKey } from "../standby/certificates.ts";
import { Cipher } from "../standby/cipher.ts";
import { Comparison } from "../standby/comparison.ts";
import { MemberMachine } from "../standby/machine.ts";
import { HeadMember } from "../standby/member.ts";
import { hasVote, type Membership, otherHead } from "../standby/membership.ts";
import { Pair } from "../standby/pair.ts";
import type { Log } from "../base/lib/log.ts";
import type { Restart } from "../state/model/member.ts";
import { checkNotInUse } from "../state/store/database-file.ts";
import { type Component, Components, type Lifecycle } from "../state/host/components.ts";
import type { HeadOptions } from "./head-options.ts";
import { connectCommands } from "./member-commands.ts";
import { createMemberMirror } from "./member-mirror.ts";

export type HeadFactory = (
  config: Config,
  options: Pick<HeadOptions, "signal" | "active" | "pair" | "onServing">,
) => Promise<Lifecycle>;

export type MemberDeps = {
  config: Config;
  membership: Membership;
  /** Parses a configuration, by default the present content of the file. */
  readConfig: (text?: string) => Config;
  createHead: HeadFactory;
  restart: Restart;
  searchPath: string;
  log: Log;
};

export function createMember(deps: MemberDeps): Lifecycle {
  const { config, readConfig, createHead, restart, searchPath, log } = deps;
  const { stateDirectory } = config;
  // A second `provision serve` must fail before it removes the first one's address.
  checkNotInUse(stateDirectory);
  const machine = new MemberMachine({
    stateDirectory,
    membership: deps.membership,
    network: config,
    searchPath,
    log,
    onRemoved: restart,
  });
  const { membership, etcd, channel } = machine;
  const { self, roster } = membership();
  const cipher = new Cipher(readDataKey(stateDirectory));
  const comparison = new Comparison({ ask: (signal) => pair.assessment.activeChecksums(signal), log });
  const member: HeadMember = new HeadMember({
    name: self.name,
    takeoverMs: roster.takeoverMs,
    config,
    etcd,
    cipher,
    channel,
    membership,
    log,
    hasEtcdProblem: () => machine.hasEtcdProblem(),
    leadRefusal: () => leadRefusalOf(membership(), config.interface),
    warning: () => mirror.warning(),
    comparison,
    createStandby: () => lifecycleOf(standbyComponents(), log),
    beforeTakeover: (signal) => mirror.beforeTakeover(signal),
    createHead: (current, active, signal) =>
      createHead(asMember(current), { active, pair, signal, onServing: mirror.follow }),
    afterStart: (failure) =>
      failure === undefined ? void mirror.configurations.started() : mirror.configurations.failed(failure),
    beforeRelease: () => mirror.beforeRelease(),
  });
  const mirror = createMemberMirror({
    config,
    membership,
    member,
    channel,
    etcd,
    cipher,
    commit: (operations) => member.commit(operations),
    createGate: () => member.gate(),
    parse: readConfig,
    comparison,
    isSource: () => member.isSource(),
    searchPath,
    log,
  });
  const pair: Pair = new Pair({
    configurations: mirror.configurations,
    machine,
    member,
    restart,
    pairChecks: mirror.pairChecks,
    searchPath,
    log,
  });
  const standbyComponents = connectCommands({ config, machine, member, pair, mirror, searchPath, log });
  const members = { name: "members", start: () => machine.start(), stop: () => machine.stop() };
  const election = { name: "election", start: () => member.start(), stop: () => member.stop() };
  return lifecycleOf([members, mirror.component, election], log);
}

/** Returns why a head must not be the active one. */
function leadRefusalOf(membership: Membership, device: string): string | undefined {
  if (!hasVote(membership)) return "the head has no vote until a witness has joined";
  // A head that is cut off from the nodes keeps its majority if it reaches the witness through another interface.
  // Node.js does not list an interface without a carrier.
  if (otherHead(membership)?.seat?.votes === true && networkInterfaces()[device] === undefined)
    return `the interface ${device} has no link`;
  return undefined;
}

function lifecycleOf(list: readonly Component[], log: Log): Lifecycle {
  const components = new Components(list, log);
  return { start: () => components.start(async () => undefined), stop: () => components.stop() };
}
