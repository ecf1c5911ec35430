import type {
  BmcIdentity,
  ConsoleLink,
  ConsoleOptions,
  LocatorResult,
  PowerControl,
  PowerDriver,
  PowerTarget,
} from "../../../state/model/power.ts";
import { isFailure } from "../failures.ts";
import { consoleProgram, type Program, runProgram } from "../program.ts";
import { bootFlagsError, setNetworkBoot } from "./boot-flags.ts";
import { readIpmiInventory } from "./inventory.ts";
import { Ipmitool, loginHint } from "./ipmitool.ts";

/** ipmitool's escape character. `provision console` never sends it, so no typed text reaches ipmitool's own commands. */
const escapeByte = 0x1d;

/** The longest interval of the command Chassis Identify (IPMI 2.0, section 28.5). */
const maxIdentifySeconds = 255;

/** IPMI 2.0 over LAN, through ipmitool. */
export class IpmiDriver implements PowerDriver {
  readonly silenceHint: string = loginHint;
  readonly #searchPath: string;
  /** The cipher suite that last worked, by BMC. */
  readonly #ciphers = new Map<string, number>();

  constructor(searchPath: string) {
    this.#searchPath = searchPath;
  }

  control(target: PowerTarget): PowerControl {
    const ipmitool = this.#ipmitool(target);
    return {
      state: () => readPower(ipmitool),
      identity: () => readIdentity(ipmitool),
      set: async (state) => void (await ipmitool.run(["chassis", "power", state])),
      press: async (button) =>
        void (await ipmitool.run(["chassis", "power", button === "shutdown" ? "soft" : "reset"])),
      bootFromNetwork: () => setNetworkBoot(ipmitool, target.firmware),
      willBootFromNetwork: async () => (await bootFlagsError(ipmitool, target.firmware)) === undefined,
      locate: (isLit) => locate(ipmitool, isLit),
      inventory: async (parts) => {
        // A wrong password must not be tried again for each part, because that could lock the account.
        await readPower(ipmitool);
        return await readIpmiInventory(parts, target, ipmitool);
      },
    };
  }

  async console(target: PowerTarget, { onData, force }: ConsoleOptions): Promise<ConsoleLink> {
    const ipmitool = this.#ipmitool(target);
    await readPower(ipmitool);
    const program = (...words: string[]): Program => ipmitool.program(words);
    const deactivate = (signal: AbortSignal) => runProgram(program("sol", "deactivate"), signal);
    if (force) await deactivate(target.signal);
    const link = consoleProgram(
      program("-e", String.fromCodePoint(escapeByte), "sol", "activate"),
      target.bmc,
      (bytes) =>
        onData(
          Buffer.from(bytes.toString("latin1").replace(/^\[SOL Session operational\..*\n/, ""), "latin1"),
        ),
    );
    let isOpen = true;
    return {
      ended: link.ended.then((reason) => {
        isOpen = false;
        return /already active/.test(reason) ? "another client is using the BMC's console" : reason;
      }),
      write: (bytes) => link.write(bytes.filter((byte) => byte !== escapeByte)),
      close: async () => {
        if (!isOpen) return;
        await link.close();
        // Otherwise the BMC refuses the next client until the session times out.
        await deactivate(AbortSignal.timeout(5000)).catch(() => undefined);
      },
    };
  }

  #ipmitool(target: PowerTarget): Ipmitool {
    return new Ipmitool(target, this.#searchPath, this.#ciphers);
  }
}

async function readPower(ipmitool: Ipmitool): Promise<"on" | "off"> {
  const output = await ipmitool.run(["chassis", "power", "status"], /Chassis Power is o(?:n|ff)/);
  return output.includes("Power is on") ? "on" : "off";
}

/** Sends Get System GUID (IPMI 2.0, section 22.14) raw, because `mc guid` reorders the bytes differently in each version of ipmitool. */
async function readIdentity(ipmitool: Ipmitool): Promise<BmcIdentity> {
  const bytes = await ipmitool.run(["raw", "0x06", "0x37"]);
  return { uuid: bytes.replaceAll(/\s/g, "") };
}

async function locate(ipmitool: Ipmitool, isLit: boolean): Promise<LocatorResult> {
  const identify = (interval: string | number): Promise<string> =>
    ipmitool.run(["chassis", "identify", String(interval)], /Chassis identify interval/);
  try {
    await identify(isLit ? "force" : 0);
    return {};
  } catch (error) {
    // The standard makes it optional to keep the LED on without a time limit.
    if (!isLit || !isFailure(error, "refused")) throw error;
    await identify(maxIdentifySeconds);
    return { seconds: maxIdentifySeconds };
  }
}
