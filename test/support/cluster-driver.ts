import { readFileSync } from "node:fs";
import { startCluster } from "../../agent/membership/cluster.ts";
import { Members, type OwnIdentity } from "../../agent/membership/members.ts";
import { releaseUnusedCode } from "../../agent/memory.ts";
import type { Membership } from "../../common/membership.ts";

/** One member, as `cluster-driver.ts FILE` reads it: what a head would have told it. */
export type ClusterFile = {
  own: OwnIdentity;
  membership: Membership;
  program: string;
  socket: string;
  shared: readonly string[];
  criu: string;
};

/** An agent without a head: its members are those of the file, read again at SIGHUP. */
const file = process.argv[2] ?? "";
const read = (): ClusterFile => JSON.parse(readFileSync(file, "utf8")) as ClusterFile;
const { own, membership, program, socket, shared, criu } = read();
releaseUnusedCode();
const members = new Members();
const cluster = startCluster({
  members,
  program,
  socket,
  shared: shared.map((path) => ({ path, location: path })),
  criuPaths: [criu],
  say: (line) => process.stdout.write(`${line}\n`),
});
members.identify(own);
members.update(membership);
process.on("SIGHUP", () => members.update(read().membership));
process.once("SIGTERM", () => void cluster.stop({ leaving: true }).then(() => process.exit(0)));
