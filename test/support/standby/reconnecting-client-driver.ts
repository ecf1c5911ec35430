// Runs on a client: `reconnecting-client-driver.ts ADDRESS PORT…`. It keeps a silent connection to each port, without keepalive
// probes, and prints each event, such as `2049 connected`. It also tries the first port continuously, and prints each refusal.
import { connect } from "node:net";

const [address = "", ...ports] = process.argv.slice(2);

function keepConnected(port: number): void {
  connect(port, address, () => console.log(`${port} connected`))
    .on("error", () => undefined)
    .on("close", () => setTimeout(keepConnected, 50, port))
    .resume();
}

for (const port of ports) keepConnected(Number(port));

setInterval(() => {
  const probe = connect({ host: address, port: Number(ports[0]), signal: AbortSignal.timeout(500) }, () =>
    probe.destroy(),
  );
  probe.on(
    "error",
    ({ code }: NodeJS.ErrnoException) => code === "ECONNREFUSED" && console.log(`${ports[0]} refused`),
  );
}, 25);
