import { join } from "node:path";
import type { PowerDriver, PowerTarget } from "../../state/model/power.ts";
import { noResponse, quoted, refused } from "./failures.ts";
import { consoleProgram, lastLine, type Program, runProgram } from "./program.ts";
import { required } from "./required-setting.ts";
import type { PowerTiming } from "./timing.ts";

/**
 * Runs a site's own program, such as one for a switched PDU. Only programs in `directory` can be named, so that the right
 * to change settings is not the right to run any command on the head. An action that hangs counts as no response.
 */
export function commandDriver(
  directory: string,
  timing: Pick<PowerTiming, "requestMs" | "changeMs">,
): PowerDriver {
  const program = (target: PowerTarget, action: string): Program => {
    const { address = "", port = "", user = "", password = "", system = "" } = target.bmc;
    return {
      file: join(directory, required(target, "command")),
      args: [action, target.node.name],
      env: {
        BMC_ADDRESS: address,
        BMC_PORT: String(port),
        BMC_USER: user,
        BMC_PASSWORD: password,
        BMC_SYSTEM: system,
      },
    };
  };
  const run = async (target: PowerTarget, action: string): Promise<string> => {
    // A program may wait for a shutdown, so one action can take as long as a whole change.
    const timeout = AbortSignal.timeout(action === "status" ? timing.requestMs : timing.changeMs);
    const signal = AbortSignal.any([target.signal, timeout]);
    const { ok, output, errors } = await runProgram(program(target, action), signal).catch(
      (error: unknown) => {
        throw timeout.aborted ? noResponse(`${target.bmc.command} ${action} did not finish`) : error;
      },
    );
    if (ok) return output.trim().toLowerCase();
    const message = `${target.bmc.command} ${action} failed: ${quoted(lastLine(errors), target.bmc)}`;
    throw action === "status" ? noResponse(message) : refused(message);
  };
  return {
    control: (target) => ({
      state: async () => {
        const state = await run(target, "status");
        if (state === "on" || state === "off" || state === "unknown") return state;
        throw noResponse(`${target.bmc.command} status must print on, off or unknown`);
      },
      set: async (state) => void (await run(target, state)),
      press: async (button) => void (await run(target, button)),
      bootFromNetwork: async () => void (await run(target, "network-boot")),
    }),
    console: async (target, { onData }) => consoleProgram(program(target, "console"), target.bmc, onData),
  };
}
