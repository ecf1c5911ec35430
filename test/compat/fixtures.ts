/** The format of the recordings in releases/COMMIT/. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

export type Json = null | boolean | number | string | Json[] | { [key: string]: Json };

export type DhcpRequest = {
  mac: string;
  /** The address to request (option 50). */
  address?: string;
  /** Renews `address` instead of starting with a DISCOVER. */
  renew?: true;
  /** Sends the request as the relay of the second subnet. */
  relay?: true;
  /** Additional options by code, in hexadecimal. */
  options?: Record<string, string>;
};

/** `keyFile` holds the private key that the node had certified. */
export type UpdateRequest = { from: string; id: number; bearer: string; keyFile: string };

/** `entries` have the format of `journalctl --output=json`. */
export type JournalRequest = { from: string; id: number; token: string; boot: string; entries: Json[] };

/** One action against a checkout. `{{name}}` in any string is replaced with a saved variable. */
export type Action =
  /** Runs server/cli/main.ts inside the driver, which avoids the cost of starting a process. */
  | { kind: "cli"; argv: string[]; env?: Record<string, string>; output?: "text" }
  /** Runs a program of scripts/ as a process on the head. `until` stops it at its first line of output, and `untilFile` once that file exists. */
  | { kind: "exec"; argv: string[]; input?: string; output?: "text"; until?: "line"; untilFile?: string }
  /** Sends a request to the admin socket, or with `token` to the TCP listener. */
  | { kind: "api"; method: string; path: string; body?: Json; token?: string }
  /** Logs in to the dashboard with a token and requests a page. */
  | { kind: "page"; path: string; token: string }
  /** Opens an event stream, runs `trigger`, and returns the first event. */
  | { kind: "stream"; path: string; trigger?: Action; lastEventId?: string }
  /** Sends an HTTP request from a node's address. A route below `/node/` gets it over TLS. */
  | { kind: "node"; from: string; method: string; path: string; bearer?: string; body?: Json }
  /** Fetches the iPXE script and its files. Saves `NAME.token`, `NAME.logToken` and `NAME.wipe` (the ID of a wipe order). */
  | { kind: "boot"; from: string; mac: string; name: string }
  /** Fetches the iPXE script of a one-time boot, its files and its answer file. */
  | { kind: "boot-once"; from: string; mac: string }
  | ({ kind: "dhcp" } & DhcpRequest)
  /** Downloads a live update, as an agent that has no files yet. */
  | ({ kind: "update" } & UpdateRequest)
  /** Sends journal entries, and returns the head's greeting. */
  | ({ kind: "journal" } & JournalRequest)
  /** Returns the IPv4 addresses that the head's DNS server gives for a name. */
  | { kind: "dns"; name: string }
  /** Serves a Redfish BMC with the certificate and key of a PEM file, until the next such step. */
  | { kind: "bmc"; file: string }
  /** Lets the second BMC's address reply to ARP until the suite ends. Before that, the head can give it out as a free one. */
  | { kind: "connect-bmc" }
  /** A file that starts with `#!` becomes executable. Only root can read a `secret` file. */
  | { kind: "write"; files: Record<string, string>; secret?: true }
  /** Marks the stand-in images as having an initrd with TLS. It stands for the rebuild that such an image needs before it boots. */
  | { kind: "rebuild" }
  /** Copies an agent's ledger of jobs. A ledger is valid for one boot, so the copy gets the ID of this one. */
  | { kind: "copy-ledger"; from: string; to: string }
  | { kind: "remove"; files: string[] }
  /** Returns the paths below a directory. */
  | { kind: "list"; directory: string }
  /** Returns the parsed content and the mode of a YAML file. */
  | { kind: "read"; file: string }
  /** Waits until a file exists. */
  | { kind: "wait"; file: string }
  | { kind: "start"; argv: string[] }
  | { kind: "stop" };

export type Step = Action & {
  /** The step must fail. The recorder checks this, so that a typo is not recorded as an interface. */
  fails?: true;
  /** Also observes which values of nodes and groups the step changes. */
  effects?: true;
  /** Saves top-level fields of the JSON result as variables: variable name to field name. Without JSON, the only field is `stdout`. */
  save?: Record<string, string>;
  /** Only the field names and types of the JSON result are stable. */
  shapeOnly?: true;
  /** Repeats the request until its status is 200, because it depends on a timer of the head. */
  polls?: true;
};

export type RecordedStep = { step: Step; expected: Json };

export type CommandInterface = {
  /** Number of required arguments. */
  required: number;
  /** By position, so that an optional argument can be added. */
  arguments: Record<string, "one" | "many">;
  /** Each spelling of each flag, with the value it takes. */
  flags: Record<string, "none" | "optional" | "required" | "many">;
  mandatoryFlags: string[];
};

/** interface.json: everything that the release offers, whether or not a step exercises it. */
export type Interface = {
  commands: Record<string, CommandInterface>;
  /** The flags of mon, mexec, mps and mkill, as listed in their help. mpmake takes those of make. */
  tools: Record<string, string[]>;
  routes: string[];
  /** In this list and the next, `NAME` stands for any name. */
  configurationKeys: string[];
  settings: string[];
  templateVariables: string[];
  metrics: string[];
};

/** state.json: describes state.tar.gz. */
export type SavedState = { savedAtMs: number; variables: Record<string, string> };

export type Release = {
  name: string;
  archive: string;
  state: SavedState;
  suites: Record<string, RecordedStep[]>;
};

/** The suite that starts without state. The recorder archives its result, and all other suites start from that. */
export const setupSuite = "setup";

/** Returns true for a suite that checks the archived state. Each release has its own recording of such a suite. */
export function isStoredSuite(name: string): boolean {
  return name.startsWith("stored-");
}

export const releasesDirectory = join(import.meta.dirname, "releases");

/** Returns the recorded releases, the oldest first. */
export function readReleases(): Release[] {
  const releases = readdirSync(releasesDirectory).map((name) => {
    const directory = join(releasesDirectory, name);
    const read = (file: string): string => readFileSync(join(directory, file), "utf8");
    const suites = readdirSync(directory)
      .filter((file) => file.endsWith(".jsonl"))
      .map((file) => [
        file.slice(0, -".jsonl".length),
        read(file)
          .trimEnd()
          .split("\n")
          .map((line) => JSON.parse(line) as RecordedStep),
      ]);
    return {
      name,
      archive: join(directory, "state.tar.gz"),
      state: JSON.parse(read("state.json")) as SavedState,
      suites: Object.fromEntries(suites) as Release["suites"],
    };
  });
  return releases.toSorted((left, right) => left.state.savedAtMs - right.state.savedAtMs);
}

/** Returns the latest release, which alone has a recording of its interface. */
export function readLatestRelease(): Release & { interface: Interface } {
  const release = readReleases().at(-1)!;
  const text = readFileSync(join(releasesDirectory, release.name, "interface.json"), "utf8");
  return { ...release, interface: JSON.parse(text) as Interface };
}

export function isObject(value: unknown): value is Record<string, Json> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Returns the command line that a step runs, or no words if it runs none. */
export function commandLineOf(step: Action): string[] {
  if (step.kind === "cli" || step.kind === "start") return ["provision", ...step.argv];
  return step.kind === "exec" ? step.argv : [];
}

/** Returns true if a step sends a request to a route such as `GET /api/v1/why/:subject`. */
export function requestsRoute(step: Action, route: string): boolean {
  const path = route.replaceAll(/:\w+/g, "[^/?]+").replace("{/}", "/?");
  const pattern = new RegExp(`^${path}(?:\\?|$)`);
  if (step.kind === "page" && route === "POST /login") return true;
  return "path" in step && pattern.test(`${"method" in step ? step.method : "GET"} ${step.path}`);
}

/** Returns a one-line description of a step for test names and error messages. */
export function describeStep(step: Action): string {
  switch (step.kind) {
    case "cli":
      return `provision ${step.argv.join(" ")}`;
    case "exec":
      return step.argv.join(" ");
    case "api":
    case "node":
      return `${step.method} ${step.path} ${JSON.stringify(step.body) ?? ""}`.trimEnd();
    case "write":
      return `write ${Object.keys(step.files).join(", ")}`;
    default:
      return JSON.stringify(step);
  }
}
