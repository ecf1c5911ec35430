// Each head keeps the backups of its own active periods, so `provision restore` asks the other head for its newest one.
import { createReadStream, createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";
import { AppError, messageOf } from "../base/lib/errors.ts";
import { silentLog } from "../base/lib/log.ts";
import type { HeadsResponse } from "../state/model/responses/heads.ts";
import { type Backup, newestBackup } from "../state/store/backups/inspect.ts";
import { backupDirectory } from "../state/store/state-files.ts";
import { readMemberTls } from "./certificates.ts";
import { Channel, readResult } from "./channel.ts";
import type { Membership, RosterMember } from "./membership.ts";

const path = "/newest-backup";

/** The description of the backup, as URI-encoded JSON. A head without a backup omits it. */
const backupHeader = "provision-backup";

const timeoutsMs = { greeting: 5000, status: 15_000, transfer: 600_000 };

export function serveNewestBackup(channel: Channel, stateDirectory: string): void {
  channel.heads.get(path, async (_request, response) => {
    const { chosen } = await newestBackup(backupDirectory(stateDirectory));
    if (chosen === undefined) return void response.end();
    response.set(backupHeader, encodeURIComponent(JSON.stringify(chosen)));
    // The other head closes the connection if it has a newer backup itself.
    await pipeline(createReadStream(chosen.file), response).catch(() => undefined);
  });
}

/** The connection of a command to the other head. */
export class PeerHead implements AsyncDisposable {
  readonly #channel: Channel;
  readonly #peer: RosterMember;

  constructor(stateDirectory: string, membership: Membership, peer: RosterMember) {
    this.#channel = new Channel(readMemberTls(stateDirectory), () => membership, silentLog);
    this.#peer = peer;
  }

  get name(): string {
    return this.#peer.name;
  }

  isActive(): Promise<boolean> {
    return this.#channel.call<HeadsResponse>(this.#peer, "/heads", undefined, timeoutsMs.status).then(
      ({ active }) => active === this.name,
      () => false,
    );
  }

  /**
   * Returns that head's newest usable backup, and a function that copies it to a new file.
   * @throws AppError if the head does not respond, or its release has no such route
   */
  async newestBackup(
    signal: AbortSignal,
  ): Promise<{ backup: Backup; copyTo: (file: string) => Promise<void> } | undefined> {
    // The request below needs a long limit, because the head verifies its backups first.
    await this.#channel.call(this.#peer, "/member", undefined, timeoutsMs.greeting);
    const limit = AbortSignal.any([signal, AbortSignal.timeout(timeoutsMs.transfer)]);
    const response = await this.#channel.request(this.#peer, { path, signal: limit });
    if (response.statusCode !== 200) await readResult(response);
    const header = response.headers[backupHeader];
    if (typeof header !== "string") return undefined;
    const copyTo = (file: string): Promise<void> =>
      pipeline(response, createWriteStream(file, { flags: "wx", mode: 0o600 })).catch((cause: unknown) => {
        throw new AppError("environment", `cannot fetch the backup from ${this.name}: ${messageOf(cause)}`, {
          cause,
        });
      });
    return { backup: JSON.parse(decodeURIComponent(header)) as Backup, copyTo };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#channel.stop();
  }
}
