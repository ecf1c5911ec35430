import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { execa, type ResultPromise } from "execa";
import { temporaryDirectory } from "../general/temporary.ts";
import { until } from "../general/until.ts";

/** A running swtpm with a state of its own. */
export type SoftwareTpm = {
  /** The environment in which the initrd's scripts use this TPM. */
  env: Record<string, string>;
  /** Runs a command of tpm2-tools, and returns its output. It rejects if the command fails. */
  run: (...words: string[]) => Promise<string>;
  /** Cuts the TPM's power and starts it again, as a machine's reset does. */
  reset: () => Promise<void>;
  /** Makes the TPM stop responding until it is reset. */
  freeze: () => void;
  /** Returns the fingerprint in the way that the manual describes. */
  fingerprint: (algorithm?: "ecc" | "rsa") => Promise<string>;
};

/**
 * The kernel's resource manager flushes a program's objects when it exits, and swtpm has none, so this wrapper does it. A test can set
 * BEFORE_TPM_COMMAND to shell code that runs first.
 */
function wrapper(socket: string): string {
  return `#!/bin/bash
export TPM2TOOLS_TCTI=swtpm:path=${socket}
eval "\${BEFORE_TPM_COMMAND-}"
/usr/bin/tpm2 "$@"
status=$?
[[ $1 != create* && $1 != activate* ]] || /usr/bin/tpm2 flushcontext --transient-object
exit $status
`;
}

export async function startTpm(t: TestContext): Promise<SoftwareTpm> {
  let child: ResultPromise | undefined;
  const stop = async (): Promise<void> => {
    child?.kill("SIGKILL");
    await child;
  };
  t.after(stop);
  const directory = temporaryDirectory(t);
  const [socket, bin] = [join(directory, "socket"), join(directory, "bin")];
  mkdirSync(bin);
  writeFileSync(join(bin, "tpm2"), wrapper(socket), { mode: 0o755 });
  const reset = async (): Promise<void> => {
    await stop();
    for (const file of [socket, `${socket}.ctrl`]) rmSync(file, { force: true });
    const sockets = ["--server", `type=unixio,path=${socket}`, "--ctrl", `type=unixio,path=${socket}.ctrl`];
    const options = ["--tpm2", "--tpmstate", `dir=${directory}`, "--flags", "not-need-init,startup-clear"];
    child = execa("swtpm", ["socket", ...options, ...sockets], { reject: false });
    await until("swtpm listens", () => existsSync(socket) && existsSync(`${socket}.ctrl`));
  };
  const run: SoftwareTpm["run"] = async (...words) =>
    (await execa(join(bin, "tpm2"), words, { cwd: directory })).stdout;
  await reset();
  return {
    env: { TPM_DEVICE: socket, PATH: `${bin}:${process.env["PATH"]}` },
    run,
    reset,
    freeze: () => void child?.kill("SIGSTOP"),
    fingerprint: async (algorithm = "ecc") => {
      await run("createek", "-G", algorithm, "-c", "ek.ctx", "-f", "der", "-u", "ek.der");
      return `${algorithm}:${(await execa("sha256sum", ["ek.der"], { cwd: directory })).stdout.slice(0, 64)}`;
    },
  };
}
