import { execa } from "../../../base/os/execa.ts";
import { orUndefined } from "../../../base/lib/errors.ts";
import { provisionCommand } from "../../../paths.ts";
import { inNamespace, namespaceExists } from "../../../state/host/namespace.ts";
import { type Check, type CheckJson, fail } from "../../../state/model/check.ts";
import { headPrefix } from "../../../testbed/lab/head.ts";
import { labPaths, nameFlag } from "../../../testbed/lab/paths.ts";
import type { Run } from "../../run.ts";

/** Runs `doctor` where a lab's head runs, because the host has other interfaces, ports, firewall rules and accounts. */
export async function labChecks(
  run: Run<{ probe?: boolean }>,
  lab: string,
  namespace: string,
): Promise<Check[]> {
  const paths = labPaths(lab);
  if (!namespaceExists(namespace))
    return [
      fail(
        "lab",
        `its network namespace ${namespace} does not exist`,
        `provision lab down${nameFlag(paths)}, then create the lab again`,
      ),
    ];
  const doctor = ["doctor", "--config", run.configFile(), ...(run.options.probe === true ? ["--probe"] : [])];
  const [file = "", ...args] = inNamespace(namespace, [
    ...headPrefix(paths),
    provisionCommand,
    ...doctor,
    "--json",
  ]);
  const cancelSignal = run.context.interrupt();
  const { stdout, stderr, shortMessage } = await execa(file, args, {
    reject: false,
    stdin: "ignore",
    cancelSignal,
  });
  cancelSignal.throwIfAborted();
  const checks = orUndefined(() => (JSON.parse(stdout) as { checks?: CheckJson[] }).checks);
  if (checks === undefined)
    return [
      fail(
        "lab",
        `cannot run the checks inside the lab: ${stderr || shortMessage}`,
        `sudo provision ${doctor.join(" ")}`,
      ),
    ];
  if (stderr !== "") run.terminal.err(stderr);
  return checks.map(({ name, state, detail, fix }) => ({
    name,
    state,
    message: detail,
    ...(fix !== undefined && { hint: fix }),
  }));
}
