import { messageOf } from "../common/errors.ts";
import type { BackendLoads, RequestRates } from "../common/request-rates.ts";
import { startCluster } from "./membership/cluster.ts";
import { followHead } from "./membership/head-role.ts";
import { Members } from "./membership/members.ts";

// head.mjs SOCKET PROGRAM [ADDRESS:EXPORT...]: the head's own part in its cluster, started by the head, which says by standard input who it is and who the others are.
const [socket = "/run/provision/agent.sock", program = "", ...exports] = process.argv.slice(2);

/** One plain line per event, for the head's log. */
function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function run(): Promise<void> {
  const members = new Members();
  const shared = exports.map((location) => ({ path: location.slice(location.indexOf(":") + 1), location }));
  const cluster = startCluster({ members, program, socket, shared, say });
  // The head says when it is over. A terminal's Ctrl-C comes to both of them.
  process.on("SIGINT", () => undefined);
  const terminated = new Promise((resolve) => {
    process.once("SIGTERM", resolve);
  });
  const onRates = (rates: RequestRates): void => {
    const response: BackendLoads = { backendLoads: cluster.exchangeRates(rates) };
    say(JSON.stringify(response));
  };
  await Promise.race([followHead(process.stdin, members, say, onRates), terminated]);
  await cluster.stop({ leaving: true });
}

run().then(
  () => process.exit(0),
  (error: unknown) => {
    say(messageOf(error));
    process.exit(1);
  },
);
