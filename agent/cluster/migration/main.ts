/** Entry point of migration.mjs, which the agent loads when it first meets a migratable job. */
import type { Member } from "../../../common/membership.ts";
import type { JobRecord } from "../jobs/job-record.ts";
import type { Migration } from "../jobs/migration.ts";
import type { Channel } from "../peers/channel.ts";
import type { Context, MigrationDeps } from "./context.ts";
import { Criu, usualCriuPaths } from "./criu.ts";
import { takeCustody } from "./custody.ts";
import type { HostedJob } from "./hosted-job.ts";
import { IncomingMove } from "./incoming.ts";
import { loopback } from "./loopback.ts";
import { currentVerdict, Mover } from "./mover.ts";
import { stallLimitMs } from "./outgoing.ts";
import { readCpuFeatures } from "./own-cpu.ts";
import { type Hello, moveMessage, noBytes, parseHello, protocolVersion } from "./protocol.ts";
import { JobRequests } from "./requests.ts";
import { Submissions } from "./submission.ts";
import { Supervisor } from "./supervisor.ts";

/** A target remembers the outcome of a move for longer than the source asks for it. */
const rememberMs = 2 * stallLimitMs;

export function startMigration(deps: MigrationDeps): Migration {
  const jobs = new Map<string, HostedJob>();
  const incoming = new Map<string, IncomingMove>();
  const context: Context = {
    ...deps,
    criu: new Criu(deps.criuPaths ?? usualCriuPaths, deps.program),
    cpu: readCpuFeatures(deps.program),
    jobs,
    register: (job, custody) => {
      takeCustody(deps.detached, job, custody);
      jobs.set(job.description.id, job);
      void job.ended.then(() => jobs.delete(job.description.id));
      supervisor.add(job);
    },
    open: async (member, hello) => {
      const own = deps.own();
      if (member !== own.id)
        return await deps.peers.open(member, "migration", { ...hello, version: protocolVersion });
      const [near, far] = loopback(own);
      take(far, hello, own);
      return near;
    },
  };
  const mover = new Mover(context);
  const supervisor = new Supervisor(context, mover);
  const submissions = new Submissions(context);
  const requests = new JobRequests(context, mover);

  function take(channel: Channel, hello: Hello, from: Member): void {
    switch (hello.type) {
      case "start":
        return submissions.take(channel, hello, from);
      case "attach":
        return submissions.attach(hello.job, hello.move, channel);
      case "offer": {
        const id = hello.offer.move;
        const move = new IncomingMove(context, hello.offer, channel, from);
        incoming.set(id, move);
        return void move.decided.then(() => setTimeout(() => incoming.delete(id), rememberMs).unref());
      }
      case "query": {
        const move = incoming.get(hello.move);
        if (move !== undefined) return move.query(channel);
        channel.send(moveMessage.unknown, noBytes);
        return channel.end();
      }
    }
  }

  return {
    submit: (client, request, selection, job) => submissions.submit(client, request, selection, job),
    take: (channel, hello, from) => take(channel, parseHello(hello) as Hello, from),
    answer: (channel, hello) => requests.answer(channel, hello),
    migrate: (connection, request) => requests.migrate(connection, request),
    signal: (job, signal, uid) => requests.signal(job, signal, uid),
    list: () => Promise.all([...jobs.values()].map((job) => recordOf(context, job))),
    endGuests: (reason) => {
      for (const job of jobs.values()) if (job.guest) job.kill(reason);
    },
    movedAway: () => submissions.movedCount,
  };
}

async function recordOf(context: Context, job: HostedJob): Promise<JobRecord> {
  const { id, home, owner, command, startedAtMs } = job.description;
  const { moves, cpuSeconds } = job.history;
  const moving = job.move !== undefined;
  // While CRIU works on the job, it has CRIU's sockets and files.
  const verdict = moving || job.pid === 0 ? undefined : await currentVerdict(context, job);
  const cannotMove = verdict !== undefined && "blocker" in verdict ? verdict.blocker : job.failure;
  return {
    id,
    node: context.own().name,
    home: home.name,
    uid: owner.uid,
    user: context.userName(owner.uid),
    command,
    startedAtMs,
    state: moving ? "moving" : "running",
    cpuSeconds,
    memoryBytes: (await job.group?.memoryBytes()) ?? 0,
    moves,
    ...(cannotMove === undefined ? {} : { cannotMove }),
  };
}
