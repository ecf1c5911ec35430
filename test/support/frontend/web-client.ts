import { once } from "node:events";
import { type IncomingMessage, request, type RequestOptions } from "node:http";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type FrontendRack, headAddress } from "./frontend-rack.ts";

/** A client of one port of the head, on the host `client` of a rack. It never repeats a request. */
export class WebClient {
  readonly path: string;

  private constructor(path: string) {
    this.path = path;
  }

  static async start(rack: FrontendRack, port: number): Promise<WebClient> {
    const path = join(rack.directory, `relay-${port}.sock`);
    const driver = join(import.meta.dirname, "socket-relay-driver.ts");
    const relay = rack.spawn([
      ...rack.inside("client"),
      process.execPath,
      driver,
      path,
      headAddress,
      String(port),
    ]);
    await new Promise((resolve) => void relay.stdout?.once("data", resolve));
    return new WebClient(path);
  }

  async open(path: string, options: RequestOptions = {}): Promise<IncomingMessage> {
    const sending = request({ socketPath: this.path, path, agent: false, ...options }).end();
    return (await once(sending, "response"))[0] as IncomingMessage;
  }

  async get(path: string, options: RequestOptions = {}): Promise<string> {
    return text(await this.open(path, options));
  }

  /** Opens a connection, and uses it once. The returned function sends a POST on it, and returns the node's name or `closed`. */
  async keepAlive(): Promise<(connection?: string) => Promise<string>> {
    const socket = connect(this.path).on("error", () => undefined);
    const post = async (connection = "keep-alive"): Promise<string> => {
      const response = await exchange(
        socket,
        `POST / HTTP/1.1\r\nHost: web\r\nConnection: ${connection}\r\nContent-Length: 0\r\n\r\n`,
      );
      return response.split("\r\n\r\n").at(-1) ?? "";
    };
    await post();
    return post;
  }

  async webSocket(): Promise<{ node: string; socket: Socket }> {
    const headers = {
      Connection: "upgrade",
      Upgrade: "websocket",
      "Sec-WebSocket-Key": `${"A".repeat(22)}==`,
    };
    const sending = request({ socketPath: this.path, agent: false, headers }).end();
    const [response, socket] = (await once(sending, "upgrade")) as [IncomingMessage, Socket];
    return { node: String(response.headers["node"]), socket: socket.on("error", () => undefined).resume() };
  }
}

/** Sends a text, and returns the next bytes that arrive, or `closed`. */
export function exchange(socket: Socket, sent: string): Promise<string> {
  return new Promise((resolve) => {
    if (socket.destroyed) return resolve("closed");
    socket.once("data", (data) => resolve(String(data))).once("close", () => resolve("closed"));
    socket.write(sent);
  });
}
