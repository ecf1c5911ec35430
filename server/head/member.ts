// The wiring of a head that is one of a pair.
import { asMember, type Config } from "../config/config.ts";
import { readDataKey, readMemberTls } from "../heads/certificates.ts";
import { Cipher } from "../heads/cipher.ts";
import { EtcdClient, type Operation } from "../heads/etcd-client.ts";
import { etcdProgram } from "../heads/etcd-program.ts";
import { HeadMember } from "../heads/member.ts";
import { etcdEndpoints, hasVote, type Membership } from "../heads/membership.ts";
import type { Log } from "../lib/log.ts";
import type { Member, Restart } from "../model/member.ts";
import { Supervisor } from "../os/supervisor.ts";
import { checkNotInUse } from "../store/database-file.ts";
import { type Component, Components, type Lifecycle } from "../system/components.ts";
import type { HeadOptions } from "./head.ts";

export type HeadFactory = (
  config: Config,
  options: Pick<HeadOptions, "signal" | "active">,
) => Promise<Lifecycle>;

type MemberDeps = {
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
  /** Returns why a takeover would be incomplete. It prevents a handover, but not a failover. */
  warning: () => string | undefined;
  /** Runs after the election and before the configuration is read. The head gives the term up if it throws. */
  beforeTakeover: () => Promise<void>;
  /** Runs in a planned stop or handover, after the head has stopped and while it still has the term. */
  beforeRelease: () => Promise<void>;
};

function featuresOf({ config, membership, etcd, searchPath, log }: MemberContext): Features {
  const supervisor = new Supervisor(etcdProgram(config.stateDirectory, searchPath), log);
  return {
    components: [
      {
        name: "etcd",
        start: async () => void supervisor.apply(membership()).catch(() => undefined),
        stop: async () => {
          etcd.close();
          await supervisor.stop();
        },
      },
    ],
    standbyComponents: () => [],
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
  const membership = (): Membership => deps.membership;
  const { self, roster } = membership();
  const etcd = new EtcdClient({
    endpoints: () => etcdEndpoints(membership()),
    tls: readMemberTls(stateDirectory),
    timeoutMs: roster.takeoverMs,
  });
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
    createStandby: () => lifecycleOf(features.standbyComponents(), log),
    beforeTakeover: () => features.beforeTakeover().then(readConfig),
    createHead: (current, active, signal) => createHead(asMember(current), { active, signal }),
    beforeRelease: () => features.beforeRelease(),
  });
  const features = featuresOf({
    config,
    membership,
    member,
    etcd,
    cipher,
    commit: (operations) => member.commit(operations),
    isSource: () => member.isSource(),
    restart,
    searchPath,
    log,
  });
  const election = { name: "election", start: () => member.start(), stop: () => member.stop() };
  return lifecycleOf([...features.components, election], log);
}

function lifecycleOf(list: readonly Component[], log: Log): Lifecycle {
  const components = new Components(list, log);
  return { start: () => components.start(async () => undefined), stop: () => components.stop() };
}
