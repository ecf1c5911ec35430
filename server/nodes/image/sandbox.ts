import type { Launch } from "../../base/os/program.ts";
import { insideCommand } from "./inside.ts";

/** Describes how the head runs a service from a node image, so that the head needs no package for it. */
export type Sandbox = {
  /** The root of the image that has the programs. */
  root: string;
  hostname: string;
  /** The head's directory that is seen read-only at `sharedPlace`. */
  shared?: string;
  /** The head's directory for each mount point. */
  mounts: Readonly<Record<string, string>>;
  /** True to share the head's network. */
  network: boolean;
  /** True to allow ports below 1024. */
  privilegedPorts?: boolean;
  environment?: Readonly<Record<string, string>>;
};

/** Returns the command that runs a shell script in a read-only image, which sees none of the head's other files. */
export function sandboxed(searchPath: string, sandbox: Sandbox, script: string) {
  const { root, shared, network, environment = {}, ...service } = sandbox;
  return insideCommand({
    root,
    shared,
    command: ["/bin/sh", "-ec", script],
    network,
    terminal: false,
    path: searchPath,
    environment,
    service,
  });
}

/** Like `sandboxed`, for a script that ends with `exec DAEMON`. The daemon gets SIGTERM when standard input closes. */
export function sandboxedDaemon(searchPath: string, sandbox: Sandbox, script: string): Launch {
  const wrapped = `exec 3<&0
{
${script}
} &
daemon=$!
{ cat <&3; kill $daemon; } >/dev/null 2>&1 &
wait $daemon`;
  return { ...sandboxed(searchPath, sandbox, wrapped), extendEnv: false, exitsAtEndOfInput: true };
}
