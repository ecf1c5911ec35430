import type { Socket } from "node:net";
import type { RequestHandler } from "express";
import helmet from "helmet";

/** Allows only the dashboard's own scripts, styles and requests: no inline code, no frames and no other host. */
export const securityHeaders: RequestHandler = helmet({
  contentSecurityPolicy: {
    useDefaults: false,
    directives: {
      defaultSrc: ["'none'"],
      scriptSrc: ["'self'"],
      styleSrc: ["'self'"],
      imgSrc: ["'self'"],
      connectSrc: ["'self'"],
      formAction: ["'self'"],
      baseUri: ["'none'"],
      frameAncestors: ["'none'"],
    },
  },
  // With `no-referrer`, browsers also hide the origin of the login form.
  referrerPolicy: { policy: "same-origin" },
  // It would apply to every port of the head's host name.
  strictTransportSecurity: false,
  xFrameOptions: { action: "deny" },
});

/** Responses that one connection may have outstanding. Browsers send one request at a time. */
const maxOutstanding = 4;
/** A connection that transfers nothing of a page for this long is closed. */
const stalledMs = 60_000;

const outstanding = new WeakMap<Socket, number>();

/** Closes connections that request pages without reading them, which would otherwise collect in the head's memory. */
export const dropSlowReaders: RequestHandler = ({ socket, method }, response, next) => {
  const count = outstanding.get(socket) ?? 0;
  if (count >= maxOutstanding || socket.destroyed) return void socket.destroy();
  outstanding.set(socket, count + 1);
  response.once("finish", () => outstanding.set(socket, (outstanding.get(socket) ?? 1) - 1));
  // An action may be silent for longer, while it waits for a BMC.
  if (method === "GET") response.setTimeout(stalledMs);
  response.set("cache-control", "no-store");
  next();
};
