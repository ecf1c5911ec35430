import process from "node:process";
import { pino } from "pino";
import { escapeControlsInLines } from "../common/escape-controls.ts";
import { createHead } from "./head/head.ts";
import { asProxy } from "./config/config.ts";
import { loadConfig } from "./config/load.ts";
import type { Log } from "./lib/log.ts";

/**
 * Runs the head until SIGTERM, SIGINT or SIGHUP, then shuts it down cleanly. A second signal does not interrupt pending
 * writes. `proxy` forces proxyDHCP mode, regardless of the configuration.
 * @returns the exit status
 * @throws AppError if the head cannot start
 */
export async function serve(
  configFile: string,
  { proxy, interfaceTimeoutMs }: { proxy: boolean; interfaceTimeoutMs: number },
): Promise<number> {
  const log: Log = pino(
    { level: process.env["PROVISION_LOG"] ?? "info", hooks: { streamWrite: escapeControlsInLines } },
    pino.destination({ fd: 1, sync: true }),
  );
  const stopped = Promise.withResolvers<NodeJS.Signals>();
  const signals: NodeJS.Signals[] = ["SIGTERM", "SIGINT", "SIGHUP"];
  for (const signal of signals) process.on(signal, () => stopped.resolve(signal));
  const loaded = loadConfig(configFile);
  const config = proxy ? asProxy(loaded) : loaded;
  const stopping = new AbortController();
  void stopped.promise.then(() => stopping.abort());
  const searchPath = process.env["PATH"] ?? "";
  const head = await createHead(config, {
    log,
    searchPath,
    interfaceTimeoutMs,
    signal: stopping.signal,
    apiDescriptor: inheritedApiSocket(),
  });
  try {
    await head.start();
  } catch (error) {
    if (error === stopping.signal.reason) return 0;
    throw error;
  }
  log.info(
    {
      config: config.file,
      interface: config.interface,
      address: config.address,
      dhcp: config.dhcp.mode,
      pid: process.pid,
    },
    "the head serves",
  );
  const signal = await stopped.promise;
  log.info({ signal }, "the head is shutting down");
  await head.stop();
  return 0;
}

/** Returns the listening socket that a lab passes to its head, whose own loopback interface is out of a browser's reach. */
function inheritedApiSocket(): number | undefined {
  const descriptor = process.env["PROVISION_API_FD"] ?? "";
  return /^\d+$/.test(descriptor) ? Number(descriptor) : undefined;
}
