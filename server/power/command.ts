import { join } from "node:path";
import { AppError } from "../lib/errors.ts";
import type { PowerDriver, PowerTarget } from "../model/power.ts";
import { consoleProgram, type Program, runProgram } from "./program.ts";
import { required } from "./required-setting.ts";

/**
 * Runs a site's own program, such as one for a switched PDU. Only programs in `directory` can be named, so that the right
 * to change settings is not the right to run any command on the head.
 */
export function commandDriver(directory: string): PowerDriver {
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
    const { ok, output, error } = await runProgram(program(target, action), target.signal);
    if (!ok) throw new AppError("unavailable", `${target.bmc.command} ${action} failed: ${error}`);
    return output.trim().toLowerCase();
  };
  return {
    control: (target) => ({
      state: async () => {
        const state = await run(target, "status");
        if (state === "on" || state === "off" || state === "unknown") return state;
        throw new AppError("unavailable", `${target.bmc.command} status must print on, off or unknown`);
      },
      set: async (state) => void (await run(target, state)),
      bootFromNetwork: async () => void (await run(target, "network-boot")),
    }),
    console: async (target, { onData }) => consoleProgram(program(target, "console"), onData),
  };
}
