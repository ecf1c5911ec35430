/** Performs the action of a step and returns its raw result. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { Resolver } from "node:dns/promises";
import { globSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { parse } from "yaml";
import type { Action, Json } from "../fixtures.ts";
import { scaled } from "../../support/general/time-limit.ts";
import { serveBmc } from "./bmc.ts";
import { exchange } from "./dhcp.ts";
import {
  boot,
  bootOnce,
  readResponse,
  requestPage,
  sendAsNode,
  sendToListener,
  sendToSocket,
} from "./http.ts";
import { headAddress } from "./layout.ts";
import { downloadUpdate, sendJournal } from "./node-channels.ts";
import { observeOutput } from "./observe.ts";
import { runCli, runProgram, startHead, stopHead, waitForFile } from "./programs.ts";

/** The state that the steps of one suite share. */
export type Session = {
  variables: Record<string, string>;
  /** The last accepted report from each address. */
  lastReports: Map<string, Action & { kind: "node" }>;
};

/** Announces the shutdown of a running node, as its agent does before a reboot. The slow clock would never time it out. */
async function shutDown(from: string, { lastReports }: Session): Promise<void> {
  const report = lastReports.get(from);
  if (report === undefined) return;
  lastReports.delete(from);
  const path = report.path.replace(/report$/, "phase");
  await readResponse(await sendAsNode({ ...report, path, body: { phase: "stopping" } }));
}

export async function perform(action: Action, session: Session): Promise<Record<string, Json>> {
  const { variables, lastReports } = session;
  switch (action.kind) {
    case "cli":
    case "exec": {
      const output = await (action.kind === "cli" ? runCli(action.argv, action.env) : runProgram(action));
      return { ...observeOutput(output, action.argv), ...(action.output ? { stdout: output.stdout } : {}) };
    }
    case "api": {
      const { method, path, body, token } = action;
      if (token === undefined) return readResponse(await sendToSocket(method, path, body));
      return readResponse(await sendToListener(method, path, { authorization: `Bearer ${token}` }, body));
    }
    case "page":
      return readResponse(await requestPage(action.path, action.token));
    case "stream": {
      const headers = action.lastEventId === undefined ? {} : { "last-event-id": action.lastEventId };
      const response = await sendToSocket("GET", action.path, undefined, headers);
      if (action.trigger !== undefined) await perform(action.trigger, session);
      for await (const line of createInterface({ input: response })) {
        if (!line.startsWith("data:")) continue;
        const type = response.headers["content-type"]?.split(";")[0] ?? "";
        response.on("error", () => undefined).destroy();
        return { status: response.statusCode ?? 0, type, json: JSON.parse(line.slice(5)) as Json };
      }
      throw new Error("the stream ended without an event");
    }
    case "node": {
      const response = await sendAsNode(action);
      if (action.path.endsWith("/report") && response.statusCode === 204)
        lastReports.set(action.from, action);
      return readResponse(response);
    }
    case "boot": {
      await shutDown(action.from, session);
      const result = await boot(action.from, action.mac);
      const textOf = (name: string): string | undefined =>
        result.files.find(({ path }) => path.endsWith(`etc/provision/${name}`))?.text;
      const read = (name: string): unknown => JSON.parse(textOf(name) ?? "{}");
      variables[`${action.name}.logToken`] = /^TOKEN=(\w+)$/m.exec(textOf("logs.env") ?? "")?.[1] ?? "";
      variables[`${action.name}.token`] = (read("agent.json") as { token: string }).token;
      const { wipe, mark } = read("storage.json") as { wipe?: { id: string }; mark?: string };
      variables[`${action.name}.wipe`] = wipe?.id ?? "";
      // A released agent writes this digest to the disks that it sets up.
      const marker = createHash("sha256").update(`${mark}\0claim`).digest("hex");
      variables[`${action.name}.diskMarker`] = marker.slice(0, 32);
      return result;
    }
    case "boot-once":
      return bootOnce(action.from, action.mac);
    case "dhcp":
      return { reply: await exchange(action) };
    case "update":
      return downloadUpdate(action);
    case "journal":
      return { reply: await sendJournal(action) };
    case "dns": {
      const resolver = new Resolver({ timeout: scaled(10_000), tries: 1 });
      resolver.setServers([headAddress]);
      return { reply: await resolver.resolve4(action.name).catch(({ code }: { code: string }) => code) };
    }
    case "bmc":
      await serveBmc(readFileSync(action.file, "utf8"));
      return {};
    case "connect-bmc":
      execFileSync("ip", ["link", "set", "bmc0", "up"]);
      return {};
    case "write":
      for (const [file, text] of Object.entries(action.files)) {
        mkdirSync(dirname(file), { recursive: true });
        const mode = text.startsWith("#!") ? 0o755 : 0o644;
        writeFileSync(file, text, { mode: action.secret ? mode & 0o700 : mode });
      }
      return {};
    case "rebuild":
      for (const file of globSync("images/*/2*/manifest.json")) {
        const manifest = JSON.parse(readFileSync(file, "utf8")) as object;
        writeFileSync(file, JSON.stringify({ initrdFeatures: ["tls"], ...manifest }));
      }
      return {};
    case "copy-ledger": {
      const [header = "", ...entries] = readFileSync(action.from, "utf8").split("\n");
      const bootId = readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
      const lines = [header.replace(/[\da-f-]{36}/, bootId), ...entries];
      mkdirSync(dirname(action.to), { recursive: true });
      writeFileSync(action.to, lines.join("\n"), { mode: 0o600 });
      return {};
    }
    case "remove":
      for (const file of action.files) rmSync(file, { recursive: true });
      return {};
    case "list":
      return { paths: readdirSync(action.directory, { recursive: true, encoding: "utf8" }).sort() };
    case "read":
      return {
        mode: (statSync(action.file).mode & 0o777).toString(8),
        yaml: parse(readFileSync(action.file, "utf8")) as Json,
      };
    case "wait":
      return { exists: await waitForFile(action.file) };
    case "start":
      await startHead(action.argv);
      return {};
    case "stop":
      return { exit: await stopHead() };
  }
}
