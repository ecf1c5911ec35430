// Runs in a head's namespace, and prints how often its interfaces have changed. Each line of the input is a number of
// milliseconds for which to hold the moving address, or 0 to release it.
import { createInterface } from "node:readline";
import { MovingAddress } from "../../../server/standby/address.ts";
import { watchLinks } from "../../../server/base/net/link-events.ts";
import { pollSockets } from "../../../server/base/lib/slices.ts";

const config = {
  interface: "eth0",
  address: "10.77.0.1",
  subnet: { bits: 24 },
  ipv6: { address: "fd77::1" },
  management: { interface: "bmcs", address: "10.16.0.1", subnet: { bits: 24 } },
};
const address = new MovingAddress(config as ConstructorParameters<typeof MovingAddress>[0]);
let changes = 0;
const unsubscribe = watchLinks(() => (changes += 1));
for await (const line of createInterface({ input: process.stdin })) {
  if (line === "0") address.release();
  else address.holdUntil(performance.now() + Number(line));
  await pollSockets();
  process.stdout.write(`${changes}\n`);
}
unsubscribe();
