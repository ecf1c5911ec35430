// `nfs-pause-driver.ts SERVER` calls an NFS server ten times a second, each time on a new connection. When its standard input ends,
// it prints the longest time between two responses, in seconds.
import { text } from "node:stream/consumers";
import { createProbe } from "../../server/netboot/nfs/probe.ts";

const probe = createProbe({ address: process.argv[2] ?? "", port: 2049, timeoutMs: 1000 });
let lastMs = performance.now();
let longestMs = 0;

function noteGap(): void {
  longestMs = Math.max(longestMs, performance.now() - lastMs);
  lastMs = performance.now();
}

const timer = setInterval(() => void probe.alive().then(({ ok }) => ok && noteGap()), 100);
await text(process.stdin);
clearInterval(timer);
noteGap();
process.stdout.write(`${longestMs / 1000}\n`);
