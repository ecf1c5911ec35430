// The wiring of a head that is one of a pair.
import { createStandbyApi } from "../api/standby-app.ts";
import { asMember, type Config } from "../config/config.ts";
import { readDataKey } from "../heads/certificates.ts";
import type { Channel } from "../heads/channel.ts";
import { Cipher } from "../heads/cipher.ts";
import type { EtcdClient, Operation } from "../heads/etcd-client.ts";
import { acceptForwarded, forward } from "../heads/forwarding.ts";
import { MemberMachine } from "../heads/machine.ts";
import { HeadMember } from "../heads/member.ts";
import { hasVote, type Membership } from "../heads/membership.ts";
import { Pair } from "../heads/pair.ts";
import { createSocketHttpServer } from "../http/server.ts";
import type { Log } from "../lib/log.ts";
import type { Member, Restart } from "../model/member.ts";
import type { PairProblem } from "../model/responses/heads.ts";
import { checkNotInUse } from "../store/database-file.ts";
import { type Component, Components, type Lifecycle } from "../system/components.ts";
import type { HeadOptions } from "./head.ts";

export type HeadFactory = (
  config: Config,
  options: Pick<HeadOptions, "signal" | "active" | "pair">,
) => Promise<Lifecycle>;

export type MemberDeps = {
  config: Config;
  membership: Membership;
  /** Reads the configuration again, because the other head may have changed it. */
  readConfig: () => Config;
  createHead: HeadFactory;
  restart: Restart;
  searchPath: string;
  log: Log;
};

export type MemberContext = Pick<MemberDeps, "config" | "restart" | "searchPath" | "log"> & {
  membership: () => Membership;
  member: Member;
  channel: Channel;
  etcd: EtcdClient;
  cipher: Cipher;
  /** Commits operations exactly once, if this head holds the term. @throws AppError("unavailable") */
  commit: (operations: readonly Operation[]) => Promise<void>;
  /** Returns true during the term in which this head's state replaces the state in etcd. */
  isSource: () => boolean;
};

/** What runs beside the election. */
type Features = {
  /** These run as long as `provision serve` does, and start before the election. */
  components: Component[];
  /** Creates what runs while this head is not active. A takeover waits for these to stop. */
  standbyComponents: () => Component[];
  /** Returns the problems for `provision head status`. */
  findings: () => readonly PairProblem[];
  /** Returns why a takeover would be incomplete. It prevents a handover, but not a failover. */
  warning: () => string | undefined;
  /** Runs after the election and before the configuration is read. The head gives the term up if it throws. */
  beforeTakeover: () => Promise<void>;
  /** Runs in a planned stop or handover, after the head has stopped and while it still has the term. */
  beforeRelease: () => Promise<void>;
};

function featuresOf(_context: MemberContext): Features {
  return {
    components: [],
    standbyComponents: () => [],
    findings: () => [],
    warning: () => undefined,
    beforeTakeover: async () => undefined,
    beforeRelease: async () => undefined,
  };
}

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
  const member: HeadMember = new HeadMember({
    name: self.name,
    takeoverMs: roster.takeoverMs,
    config,
    etcd,
    cipher,
    log,
    obstacle: () => (hasVote(membership()) ? undefined : "the head has no vote until a witness has joined"),
    warning: () => features.warning(),
    createStandby: () => lifecycleOf([standbySocket(), ...features.standbyComponents()], log),
    beforeTakeover: () => features.beforeTakeover().then(readConfig),
    createHead: (current, active, signal) => createHead(asMember(current), { active, pair, signal }),
    beforeRelease: () => features.beforeRelease(),
  });
  const features = featuresOf({
    config,
    membership,
    member,
    channel,
    etcd,
    cipher,
    commit: (operations) => member.commit(operations),
    isSource: () => member.isSource(),
    restart,
    searchPath,
    log,
  });
  const pair: Pair = new Pair({
    config,
    machine,
    member,
    restart,
    findings: features.findings,
    searchPath,
    log,
  });
  acceptForwarded(machine, member, config.socket);
  const standbyApi = createStandbyApi(
    {
      status: () => pair.status(),
      force: (dryRun) => pair.force(dryRun),
      forward: (incoming, response, user) => forward(machine, member, { incoming, response, user }),
    },
    log,
  );
  const standbySocket = (): Component => ({
    name: "api",
    ...createSocketHttpServer(config.socket, standbyApi),
  });
  const members = { name: "members", start: () => machine.start(), stop: () => machine.stop() };
  const election = { name: "election", start: () => member.start(), stop: () => member.stop() };
  return lifecycleOf([members, ...features.components, election], log);
}

function lifecycleOf(list: readonly Component[], log: Log): Lifecycle {
  const components = new Components(list, log);
  return { start: () => components.start(async () => undefined), stop: () => components.stop() };
}
