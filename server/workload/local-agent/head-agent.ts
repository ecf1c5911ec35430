import { createHash, generateKeyPairSync } from "node:crypto";
import { lstatSync, mkdirSync, realpathSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { setPriority } from "node:os";
import { dirname, join } from "node:path";
import { obstaclesToAgent, stateArea } from "../../state/store/head-areas.ts";
import { refuseObstacles, release, survey } from "../../base/os/ownership.ts";
import type { HeadLine } from "../../../agent/membership/head-role.ts";
import { authoritiesVersion } from "../../../common/secrets.ts";
import type { Config } from "../../state/config/config.ts";
import { programsLink } from "../../state/store/head-files.ts";
import type { LoadLink } from "../balancer/load-link.ts";
import type { Clock } from "../../base/lib/clock.ts";
import { orUndefined } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import type { Launch, Program } from "../../base/os/program.ts";
import { every } from "../../base/os/every.ts";
import { pinnedNode } from "../../paths.ts";
import type { Registry } from "../../nodes/trust/registry.ts";

/** The agent's two bundles, and the path of the mexec binary or the reason why there is none. */
type Programs = { head: Uint8Array; migration: Uint8Array; native?: string; fault?: string };

export type HeadAgentDeps = {
  config: Pick<Config, "address" | "socket" | "stateDirectory">;
  /** The directories that nodes can mount from `config.address`. */
  exports: readonly string[];
  registry: Pick<Registry, "certify" | "membership" | "version">;
  /** The head's own name as a member. */
  name: string;
  programs: () => Promise<Programs>;
  /** Only the active head has a front end. */
  loadLink?: LoadLink;
  searchPath: string;
  clock: Clock;
  log: Log;
};

type Identity = Extract<HeadLine, { identity: unknown }>["identity"];
type KeyPair = { publicKey: string; privateKey: string };
type Send = (line: HeadLine) => void;

const agentBundle = "head.mjs";

/** Interval at which the member list is checked for changes. */
const membersCheckMs = 500;

/** As on nodes, the agent must respond while jobs use every CPU. */
const niceness = -10;

/** Returns the socket at which mexec and the other job commands find the head's agent. */
export function agentSocket({ socket }: Pick<Config, "socket">): string {
  return join(dirname(socket), "agent.sock");
}

/**
 * Declares the node agent for the supervisor. It makes the head a cluster member. Each start gets a new key, certificate and
 * boot number, and receives the member list on its standard input.
 */
export function agentProgram(deps: HeadAgentDeps): Program {
  // The agent needs this time to announce its departure.
  return { name: "the head's agent", command: () => prepare(deps), limits: { stopMs: 3000 } };
}

async function prepare(deps: HeadAgentDeps): Promise<Launch> {
  const { config, programs, searchPath, loadLink, log } = deps;
  const { native, head, migration, fault } = await programs();
  if (native === undefined) throw new Error(fault ?? "the mexec binary is not available");
  const program = join(dirname(native), agentBundle);
  writeFileSync(program, head);
  writeFileSync(join(dirname(native), "migration.mjs"), migration);
  refuseObstacles(obstaclesToAgent(config));
  linkBesideSocket(dirname(native), deps);
  const keyPair = newKeyPair();
  const identity = await certified(deps, keyPair);
  return {
    file: pinnedNode,
    args: [
      "--disable-warning=ExperimentalWarning",
      program,
      agentSocket(config),
      native,
      ...deps.exports.map((path) => `${config.address}:${path}`),
    ],
    extendEnv: false,
    env: { PATH: searchPath },
    exitsAtEndOfInput: true,
    onLine: (line, stream) => {
      if (stream === "stderr") log.warn({ part: "agent" }, line);
      else if (loadLink?.receive(line) !== true) log.info({ part: "agent" }, line);
    },
    onStart: ({ pid, input, exited }) => {
      // This fails without the privilege, or if the agent has already exited.
      orUndefined(() => setPriority(pid, niceness));
      const send: Send = (line) => void input.write(`${JSON.stringify(line)}\n`);
      send({ identity });
      loadLink?.connect(send);
      exited.addEventListener("abort", () => loadLink?.connect(undefined));
      sendMembers(deps, { keyPair, identity }, send, exited);
    },
  };
}

/** Lets the job commands find the native programs when they know only the socket. */
function linkBesideSocket(directory: string, { config, log }: HeadAgentDeps): void {
  const link = programsLink(config);
  if (orUndefined(() => realpathSync(link)) !== realpathSync(directory)) {
    mkdirSync(dirname(link), { recursive: true, mode: 0o755 });
    // Earlier releases followed the link in backups and for the standby, which left a copy of the programs in its place.
    const isCopy = lstatSync(link, { throwIfNoEntry: false })?.isDirectory() === true;
    if (isCopy) {
      const copy = { ...stateArea(link), isSelfEvident: true };
      refuseObstacles(survey(copy).foreign);
      release(copy);
    } else rmSync(link, { force: true });
    symlinkSync(directory, link);
  }
  if ((statSync(config.stateDirectory).mode & 0o001) === 0)
    log.warn(
      { fix: `chmod o+x ${config.stateDirectory}` },
      "only root can run mexec on the head, because other users cannot access the state directory",
    );
}

function newKeyPair(): KeyPair {
  return generateKeyPairSync("ec", {
    namedCurve: "prime256v1",
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
}

/** Issues a certificate. Another one for the same key has the same boot number, so the agent's jobs continue. */
async function certified(
  { config, registry, name, clock }: HeadAgentDeps,
  { publicKey, privateKey }: KeyPair,
): Promise<Identity> {
  const credentialDigest = createHash("sha256").update(publicKey).digest("hex");
  const request = { credentialDigest, publicKey, nowMs: clock.nowMs() };
  const response = await registry.certify({ id: 0, name, ip: config.address }, request);
  if (response === undefined)
    throw new Error("could not issue a certificate for the head's agent: its key was rejected");
  return { ...response, key: privateKey };
}

/** Sends the member list now and after each change, and a new certificate after a change of the authority, until the signal is aborted. */
function sendMembers(
  deps: HeadAgentDeps,
  first: { keyPair: KeyPair; identity: Identity },
  send: Send,
  signal: AbortSignal,
): void {
  const { registry, clock, log } = deps;
  let { identity } = first;
  let sentVersion = "";
  const failure = "cannot send the member list to the head's agent";
  every({ pauseMs: membersCheckMs, now: true, signal, log, failure }, async () => {
    if ((await registry.version(clock.nowMs())) === sentVersion) return;
    const membership = await registry.membership(clock.nowMs());
    if (membership.authorities !== authoritiesVersion(identity.authority)) {
      identity = await certified(deps, first.keyPair);
      send({ identity });
    }
    send({ membership });
    sentVersion = membership.version;
  });
}
