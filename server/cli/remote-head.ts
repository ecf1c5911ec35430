import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { connect } from "node:net";
import { getCACertificates } from "node:tls";
import { firstRegularId } from "../../common/accounts.ts";
import { AppError, errnoOf, messageOf } from "../base/lib/errors.ts";
import { serverUids } from "../base/net/tcp-sockets.ts";
import { usageError } from "./output/errors.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** How the client reaches a head over TCP. */
export type RemoteHead = {
  request: (
    options: http.RequestOptions,
    onResponse: (response: http.IncomingMessage) => void,
  ) => http.ClientRequest;
  /** Explains a failed connection. */
  problem: (error: unknown) => AppError;
};

/** Returns the connection to the head at a URL, with the token and certificate authority that the environment names. @throws AppError */
export function remoteHead(text: string, env: Environment): RemoteHead {
  const url = parseUrl(text);
  const authorization = `Bearer ${tokenOf(env)}`;
  const isTls = url.protocol === "https:";
  const transport = isTls ? { ca: authoritiesOf(env) } : { createConnection: connectToTrusted };
  return {
    request: (options, onResponse) => {
      const headers = { ...(options.headers as http.OutgoingHttpHeaders), authorization };
      return (isTls ? https : http).request(url, { ...options, ...transport, headers }, onResponse);
    },
    problem: (error) =>
      new AppError("unavailable", `cannot reach the head at ${url.origin}: ${reasonOf(error)}`, {
        hint: error instanceof AppError ? error.hint : hintFor(errnoOf(error) ?? "", url),
        cause: error,
      }),
  };
}

/** Without TLS, only the owner of a loopback port shows whether it is the head's, or the caller's own tunnel. */
const connectToTrusted: http.RequestOptions["createConnection"] = ({ host, port }, done) => {
  const socket = connect({ host: host ?? "", port: Number(port) });
  const failed = (error: Error): void => done(error, socket.destroy());
  socket.once("error", failed).once("connect", () => {
    const uids = serverUids(socket);
    const user = uids.find((uid) => uid >= firstRegularId && uid !== process.geteuid?.());
    if (uids.length > 0 && user === undefined) return done(null, socket.off("error", failed));
    const owner = user === undefined ? "an unknown user" : `the user with the ID ${user}`;
    failed(
      new AppError("forbidden", `the port belongs to ${owner}, so the token was not sent`, {
        hint: "run provision status on the head; open an SSH tunnel yourself, or use https",
      }),
    );
  });
  return undefined;
};

function parseUrl(text: string): URL {
  const url = URL.parse(text);
  // The text is not quoted, because it may contain a password.
  if (url === null || !/^https?:$/.test(url.protocol) || url.href !== `${url.origin}/`)
    throw usageError(
      "remote head",
      "expected a URL without a path or a user, such as https://head.example.org:8470",
    );
  if (url.protocol === "http:" && !/^(?:localhost|127\.[\d.]+|\[::1])$/.test(url.hostname))
    throw usageError(
      "remote head",
      `${url.origin} would receive the token unencrypted`,
      "use https, or an SSH tunnel to localhost",
    );
  return url;
}

function tokenOf(env: Environment): string {
  const token = (env["PROVISION_TOKEN"] || fileNamedBy("PROVISION_TOKEN_FILE", env))?.trim();
  if (token === undefined)
    throw usageError(
      "",
      "a remote head requires a token in PROVISION_TOKEN or PROVISION_TOKEN_FILE",
      "create one on the head with provision add-token",
    );
  if (!/^[!-~]{1,200}$/.test(token))
    throw usageError("", "the token must be the one line that provision add-token printed");
  return token;
}

function authoritiesOf(env: Environment): string[] {
  const own = fileNamedBy("PROVISION_CA_FILE", env);
  if (own === undefined) return [...getCACertificates(), ...getCACertificates("system")];
  try {
    void new X509Certificate(own);
  } catch {
    throw usageError("PROVISION_CA_FILE", "the file contains no PEM certificate");
  }
  return [own];
}

function fileNamedBy(variable: string, env: Environment): string | undefined {
  const file = env[variable] ?? "";
  try {
    return file === "" ? undefined : readFileSync(file, "utf8");
  } catch (error) {
    throw usageError(variable, messageOf(error));
  }
}

/** A host with several addresses fails with one error for each. */
function reasonOf(error: unknown): string {
  if (errnoOf(error) === "EPROTO") return "the TLS handshake failed";
  return messageOf(error instanceof AggregateError ? error.errors[0] : error).split(/[;\n]/, 1)[0] ?? "";
}

function hintFor(code: string, url: URL): string {
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID")
    return "use a host name that the head's certificate is valid for";
  if (/SELF_SIGNED|UNABLE_TO_/.test(code))
    return "set PROVISION_CA_FILE to the head's certificate, or to that of its authority";
  if (code === "EPROTO" || (code === "ECONNRESET" && url.protocol === "http:"))
    return "check whether the head uses http or https";
  return "run provision status on the head, which shows its URL";
}
