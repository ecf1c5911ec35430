import { insideCommand } from "../../nodes/image/inside.ts";
import type { Launch } from "../../base/os/program.ts";
import type { SlurmLayout } from "./layout.ts";

export type Sandbox = {
  /** The root of the image that has the programs. */
  root: string;
  hostname: string;
  /** The head's directory for each mount point. */
  mounts: Readonly<Record<string, string>>;
  /** True to share the head's network. */
  network: boolean;
  environment?: Readonly<Record<string, string>>;
};

export type SandboxDeps = { layout: SlurmLayout; searchPath: string };

/** Returns the command that runs a shell script in a read-only image, which sees none of the head's other files. */
export function sandboxed({ layout, searchPath }: SandboxDeps, sandbox: Sandbox, script: string) {
  const { root, hostname, mounts, network, environment = {} } = sandbox;
  return insideCommand({
    root,
    shared: layout.runtime,
    command: ["/bin/sh", "-ec", script],
    network,
    terminal: false,
    path: searchPath,
    environment,
    service: { hostname, mounts },
  });
}

/** Like `sandboxed`, for a script that ends with `exec DAEMON`. The daemon gets SIGTERM when standard input closes. */
export function sandboxedDaemon(deps: SandboxDeps, sandbox: Sandbox, script: string): Launch {
  const wrapped = `exec 3<&0
{
${script}
} &
daemon=$!
{ cat <&3; kill $daemon; } >/dev/null 2>&1 &
wait $daemon`;
  return { ...sandboxed(deps, sandbox, wrapped), extendEnv: false, exitsAtEndOfInput: true };
}
