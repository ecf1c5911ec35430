import type { IncomingMessage, RequestListener, Server } from "node:http";
import express, { type Express } from "express";
import { monotonicClock } from "../../base/lib/clock.ts";
import { AppError } from "../../base/lib/errors.ts";
import { isIpv4 } from "../../base/lib/ipv4.ts";
import type { ComponentStatus } from "../../state/model/responses/head.ts";
import type { AcceptTls } from "../../nodes/trust/head-tls.ts";
import { serveTunnels } from "./tls-tunnel.ts";
import { clientAddress, isEncrypted } from "../../netboot/http/client-address.ts";
import { bootHandler, type BootHandlerDeps } from "../../netboot/http/boot/boot-handler.ts";
import { ConnectionGate } from "../../netboot/http/connection-gate.ts";
import { FileCache, type FileCacheLimits } from "../../netboot/http/boot/file-cache.ts";
import { frameTestRoute } from "../../netboot/http/frame-test.ts";
import { type NodeRouteDeps, nodeRoutes } from "./node-routes.ts";
import { jsonErrorHandler } from "../../netboot/http/error-handler.ts";
import { RequestPacer } from "../../netboot/http/request-pacer.ts";
import { Transfers } from "../../netboot/http/boot/transfers.ts";

export type NodeFacingDeps = Omit<
  BootHandlerDeps,
  "files" | "scripts" | "transfers" | "isExcess" | "excessText"
> &
  Omit<NodeRouteDeps, "transfers"> & { acceptTls: AcceptTls };

export type NodeFacingLimits = FileCacheLimits & {
  /** A client that takes nothing for so long is cut off. 256 KiB in that time is the slowest that is served. */
  patienceMs: number;
  connections: number;
};

/** `cacheBytes` is the configuration's. */
export const defaultNodeFacingLimits: Omit<NodeFacingLimits, "cacheBytes"> = {
  recheckMs: 200,
  byKernel: true,
  patienceMs: 30_000,
  connections: 8192,
};

export type NodeFacing = {
  listener: RequestListener;
  /** Called with every server that the listener gets: they share its limits. */
  watch: (server: Server) => void;
  counters: () => ComponentStatus["counters"];
};

/** Creates the HTTP application for the nodes' network: boot files and the agent routes. */
export function nodeFacing(deps: NodeFacingDeps, limits: NodeFacingLimits): NodeFacing {
  const { access, caches, directory, bootPlans } = deps;
  const gate = new ConnectionGate(limits.connections, {
    isShared: (address) => access.isNat(address) || caches.isCache(address),
  });
  const pacer = new RequestPacer();
  const files = new FileCache(limits, { monotonic: monotonicClock, system: deps.clock });
  const transfers = new Transfers(limits);
  // An initrd uses the same routes and the same tunnel as an agent, so only the phase of its node distinguishes it.
  const isOfInitrd = (request: IncomingMessage): boolean => {
    const address = clientAddress(request);
    const node = isIpv4(address) ? directory.byIp(address) : undefined;
    return node !== undefined && !bootPlans.hasStarted(node);
  };
  const isExcess = (request: IncomingMessage): boolean => !gate.admit(request.socket, isOfInitrd(request));
  const excessText = `too many connections (limit: ${limits.connections}); retry in 5 seconds`;
  const boot = bootHandler({
    ...deps,
    files,
    transfers,
    isExcess: ({ socket }) => !gate.admit(socket, true),
    excessText,
  });
  const others = nodeApp({ ...deps, transfers }, { isExcess, excessText });
  return {
    listener: (request, response) => {
      // Boot files are sent by the kernel, which would bypass the encryption.
      if (!isEncrypted(request) && boot(request, response)) return;
      if (isOfInitrd(request)) others(request, response);
      else pacer.add(request.socket, () => void others(request, response));
    },
    watch: (server) => {
      gate.watch(server);
      serveTunnels(server, deps.acceptTls, isExcess);
      // Else Node drops the answer to a client that has closed its sending half, as `nc -N` does; it documents no option for this.
      Object.assign(server, { httpAllowHalfOpen: true });
    },
    counters: () => {
      const { hits, misses, streamed, bytes } = files.counters();
      const { active, cut, broken, kernelBytes } = transfers.counters();
      const cache = { "cache.hits": hits, "cache.misses": misses, "cache.bytes": bytes };
      return {
        ...deps.bootQueue.counters(),
        ...gate.counters(),
        transfers: active,
        cut,
        broken,
        ...cache,
        streamed,
        "kernel.bytes": kernelBytes,
      };
    },
  };
}

function nodeApp(
  deps: NodeRouteDeps,
  { isExcess, excessText }: Pick<BootHandlerDeps, "isExcess" | "excessText">,
): Express {
  const app = express();
  app.disable("x-powered-by");
  app.use((request, response, next) => {
    if (!isExcess(request)) {
      next();
      return;
    }
    response.set({ "retry-after": "5", connection: "close" });
    throw new AppError("unavailable", excessText);
  });
  app.use(nodeRoutes(deps), frameTestRoute());
  app.use((request) => {
    throw new AppError("not-found", `${request.path} not found`);
  });
  app.use(jsonErrorHandler(deps.log));
  return app;
}
