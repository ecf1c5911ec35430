import process from "node:process";
import { pino } from "pino";
import { escapeControlsInLines } from "../../common/escape-controls.ts";
import { createHead } from "./head.ts";
import type { HeadFactory } from "./member.ts";
import { createRole } from "./role.ts";
import { asProxy, type Config } from "../state/config/config.ts";
import { parseConfig, readConfigText } from "../state/config/load.ts";
import type { Log } from "../base/lib/log.ts";
import { WorkMonitor } from "../base/lib/work-monitor.ts";
import type { Restart } from "../state/model/member.ts";

/** A request that restarts the head has this long to send its response. */
const responseMs = 50;

/**
 * Runs the head until SIGTERM, SIGINT or SIGHUP, then shuts it down cleanly. A second signal does not interrupt pending
 * writes. `proxy` forces proxyDHCP mode, regardless of the configuration. A head of a pair serves only while it is the active one.
 * @returns the exit status
 * @throws AppError if the head cannot start
 */
export async function serve(
  configFile: string,
  { proxy, interfaceTimeoutMs }: { proxy: boolean; interfaceTimeoutMs: number },
): Promise<number> {
  const logger = pino(
    { level: process.env["PROVISION_LOG"] ?? "info", hooks: { streamWrite: escapeControlsInLines } },
    pino.destination({ fd: 1, sync: true }),
  );
  const workMonitor = new WorkMonitor();
  const log: Log = Object.assign(logger, { reportsTo: workMonitor });
  const stopped = Promise.withResolvers<NodeJS.Signals>();
  const signals: NodeJS.Signals[] = ["SIGTERM", "SIGINT", "SIGHUP"];
  for (const signal of signals) process.on(signal, () => stopped.resolve(signal));
  const stopping = new AbortController();
  void stopped.promise.then((signal) => {
    log.info({ signal }, "the head is shutting down");
    return stopping.abort();
  });
  const readConfig = (text = readConfigText(configFile)): Config =>
    proxy ? asProxy(parseConfig(text, configFile)) : parseConfig(text, configFile);
  // The listener closes the inherited socket when it stops, so only the first head of this process gets it.
  const apiDescriptors = [inheritedApiSocket()];
  const searchPath = process.env["PATH"] ?? "";
  while (!stopping.signal.aborted) {
    const restarted = Promise.withResolvers<Parameters<Restart>[0]>();
    const restart: Restart = (between) => void setTimeout(restarted.resolve, responseMs, between);
    const newHead: HeadFactory = async (config, options) => {
      const apiDescriptor = apiDescriptors.pop();
      const head = await createHead(config, {
        log,
        workMonitor,
        searchPath,
        interfaceTimeoutMs,
        apiDescriptor,
        restart,
        ...options,
      });
      return { ...head, start: () => head.start().then(() => logServing(config, log)) };
    };
    const running = await createRole(
      { configFile, readConfig, createHead: newHead, restart, searchPath, log },
      stopping.signal,
    );
    // The service must not be restarted, so this is no failure.
    if (running === undefined) return 0;
    try {
      await running.start();
    } catch (error) {
      if (error === stopping.signal.reason) return 0;
      throw error;
    }
    const between = await Promise.race([restarted.promise, stopped.promise.then(() => undefined)]);
    await running.stop();
    await between?.();
  }
  return 0;
}

function logServing({ file, interface: device, address, dhcp }: Config, log: Log): void {
  log.info(
    { config: file, interface: device, address, dhcp: dhcp.mode, pid: process.pid },
    "the head serves",
  );
}

/** Returns the listening socket that a lab passes to its head, whose own loopback interface is out of a browser's reach. */
function inheritedApiSocket(): number | undefined {
  const descriptor = process.env["PROVISION_API_FD"] ?? "";
  return /^\d+$/.test(descriptor) ? Number(descriptor) : undefined;
}
