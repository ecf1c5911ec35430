import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { ExecResult, Rack, RackHost } from "../network/netns.ts";
import type { SoftwareTpm } from "./software-tpm.ts";
import { temporaryDirectory } from "../general/temporary.ts";

const initrdScripts = join(import.meta.dirname, "../../../images/common/dracut/96provision");

type Environment = Record<string, string>;

/** One boot of a machine whose loader has fetched the public overlay. Its initrd is the real scripts, run in a directory. */
export type InitrdBoot = {
  /** The directory that stands for /provision. */
  directory: string;
  /** Runs the initrd's script that fetches the private overlay. After a failure, its output is the reason. */
  fetchOverlay: (env?: Environment) => Promise<ExecResult>;
  /** Runs shell code that can call the functions of the initrd. */
  shell: (code: string, env?: Environment) => Promise<ExecResult>;
  /** Posts JSON to a route of the node over TLS. The token defaults to the boot ID. */
  post: (path: string, body: unknown, token?: string) => Promise<{ status: string; body: string }>;
  /** Returns the boot token, or undefined unless the private overlay has arrived. */
  token: () => string | undefined;
};

/** Starts a boot as a loader does, and returns the URL of its overlay. */
export async function overlayUrl(rack: Rack, host: RackHost): Promise<string> {
  const url = `http://10.77.0.1:8080/boot/${host.mac.replaceAll(":", "-")}/script.ipxe`;
  const { stdout } = await rack.exec(host, ["curl", "-s", url]);
  return /http\S+\/overlay/.exec(stdout)?.[0] ?? assert.fail(stdout);
}

/** Unpacks the public overlay at `url` on a machine with this TPM, or with none. */
export async function startInitrd(
  t: TestContext,
  { rack, host, url, tpm }: { rack: Rack; host: RackHost; url: string; tpm: SoftwareTpm | undefined },
): Promise<InitrdBoot> {
  const root = temporaryDirectory(t);
  const directory = join(root, "provision");
  const base = {
    PROVISION: directory,
    LIB: initrdScripts,
    CONSOLE: join(directory, "console"),
    TPM_DEVICE: join(root, "no-tpm"),
    TPM_DEVICE_SECONDS: "0",
    APPROVAL_SECONDS: "0",
    APPROVAL_POLL_SECONDS: "0.2",
    ...tpm?.env,
  };
  const bash = (words: string[], env?: Environment): Promise<ExecResult> =>
    rack.exec(host, ["bash", ...words], { reject: false, cwd: root, env: { ...base, ...env } });
  const unpack = `set -eo pipefail; curl -fsS "$0" | cpio -i --quiet; sed -i "s|/provision/|$PROVISION/|" provision/boot.env`;
  const unpacked = await bash(["-c", unpack, url]);
  assert.equal(unpacked.exitCode, 0, unpacked.stderr);
  const shell: InitrdBoot["shell"] = (code, env) =>
    bash(
      ["-c", `. provision/boot.env; . "$LIB/provision-head.sh"; . "$LIB/provision-identity.sh"; ${code}`],
      env,
    );
  const agentFile = join(directory, "root/etc/provision/agent.json");
  return {
    directory,
    shell,
    fetchOverlay: (env) => bash([join(initrdScripts, "fetch-overlay.sh"), "root", "root mounted"], env),
    post: async (path, body, token = "") => {
      const code = `PROVISION_TOKEN=\${TOKEN:-$PROVISION_TOKEN}; head_request ${path} "$BODY" reply; echo "$status"; cat reply`;
      const { stdout } = await shell(code, { BODY: JSON.stringify(body), TOKEN: token });
      return { status: stdout.slice(0, 3), body: stdout.slice(4) };
    },
    token: () =>
      existsSync(agentFile)
        ? (JSON.parse(readFileSync(agentFile, "utf8")) as { token: string }).token
        : undefined,
  };
}
