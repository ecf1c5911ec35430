import { createSocket } from "node:dgram";
import { once } from "node:events";

// udp-exchange-driver.ts ADDRESS PORT LOCAL_PORT HEX...: sends each datagram until it is answered, and prints each reply in hexadecimal.
const [address = "", port = "", localPort = "", ...datagrams] = process.argv.slice(2);
const attempts = 15;

for (const hex of datagrams) {
  const request = Buffer.from(hex, "hex");
  const socket = createSocket("udp4").bind(Number(localPort));
  await once(socket, "listening");
  socket.setBroadcast(true);
  let reply: Buffer | undefined;
  const replied = Promise.withResolvers<void>();
  socket.on("message", (bytes) => {
    // A DHCP reply may be a late one to the previous request.
    if (port === "67" && !bytes.subarray(4, 8).equals(request.subarray(4, 8))) return;
    reply ??= bytes;
    replied.resolve();
  });
  for (let attempt = 0; attempt < attempts; attempt += 1) {
    socket.send(request, Number(port), address);
    const timer = Promise.withResolvers<void>();
    const timeout = setTimeout(timer.resolve, 500);
    await Promise.race([replied.promise, timer.promise]);
    clearTimeout(timeout);
    if (reply !== undefined) break;
  }
  console.log(reply?.toString("hex") ?? "-");
  await once(socket.close(), "close");
}
