import { AppError } from "../lib/errors.ts";
import type { ConsoleLink, ConsoleOptions, PowerControl, PowerDriver, PowerTarget } from "../model/power.ts";
import { findProgram } from "../os/processes.ts";
import { consoleProgram, type Program, runProgram } from "./program.ts";
import { required } from "./required-setting.ts";

/** Tried in this order. ipmitool's own negotiation takes 10 s or more on some BMCs. */
const cipherSuites = [17, 3];
const maxPasswordBytes = 20;

/** ipmitool's escape character. `provision console` never sends it, so no typed text reaches ipmitool's own commands. */
const escapeByte = 0x1d;

/** IPMI 2.0 over LAN, through ipmitool. */
export class IpmiDriver implements PowerDriver {
  readonly #searchPath: string;
  /** The cipher suite that last worked, by BMC. */
  readonly #ciphers = new Map<string, number>();

  constructor(searchPath: string) {
    this.#searchPath = searchPath;
  }

  control(target: PowerTarget): PowerControl {
    return {
      state: async () => {
        const output = await this.#run(target, ["chassis", "power", "status"]);
        return (/Power is (on|off)/.exec(output)?.[1] as "on" | "off" | undefined) ?? "unknown";
      },
      set: async (state) => void (await this.#run(target, ["chassis", "power", state])),
      bootFromNetwork: async () => {
        await this.#run(target, ["chassis", "bootdev", "pxe", ...(target.isUefi ? ["options=efiboot"] : [])]);
      },
    };
  }

  async console(target: PowerTarget, { onData, force }: ConsoleOptions): Promise<ConsoleLink> {
    await this.#run(target, ["chassis", "power", "status"]);
    const program = (...words: string[]): Program =>
      this.#program(target, this.#ciphersFor(target)[0], words);
    const deactivate = (signal: AbortSignal) => runProgram(program("sol", "deactivate"), signal);
    if (force) await deactivate(target.signal);
    const link = consoleProgram(program("-e", String.fromCodePoint(escapeByte), "sol", "activate"), (bytes) =>
      onData(Buffer.from(bytes.toString("latin1").replace(/^\[SOL Session operational\..*\n/, ""), "latin1")),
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

  async #run(target: PowerTarget, words: readonly string[]): Promise<string> {
    for (const cipher of this.#ciphersFor(target)) {
      const { ok, output, error } = await runProgram(this.#program(target, cipher, words), target.signal);
      if (ok) {
        this.#ciphers.set(keyOf(target), cipher);
        return output;
      }
      if (!/Unable to establish/.test(error)) throw new AppError("unavailable", `ipmitool: ${error}`);
    }
    throw new AppError("unavailable", `cannot log in to ${target.bmc.address} by IPMI`, {
      hint: "check that the BMC is reachable, that IPMI over LAN is enabled, and bmc.user and bmc.password",
    });
  }

  #ciphersFor(target: PowerTarget): [number, ...number[]] {
    if (target.bmc.cipher !== undefined) return [target.bmc.cipher];
    const first = this.#ciphers.get(keyOf(target)) ?? 17;
    return [first, ...cipherSuites.filter((cipher) => cipher !== first)];
  }

  #program(target: PowerTarget, cipher: number, words: readonly string[]): Program {
    const file = findProgram("ipmitool", this.#searchPath);
    if (file === undefined)
      throw new AppError("environment", "ipmitool is not installed", { hint: "apt-get install ipmitool" });
    const password = required(target, "password");
    if (Buffer.byteLength(password) > maxPasswordBytes)
      throw new AppError(
        "invalid",
        `bmc.password is longer than the ${maxPasswordBytes} bytes that IPMI allows`,
      );
    const place = ["-H", required(target, "address"), "-p", String(target.bmc.port ?? 623)];
    const login = ["-U", required(target, "user"), "-E", "-C", String(cipher)];
    const retries = ["-N", "2", "-R", "2"];
    return {
      file,
      args: ["-I", "lanplus", ...place, ...login, ...retries, ...words],
      env: { IPMITOOL_PASSWORD: password },
    };
  }
}

function keyOf({ bmc }: PowerTarget): string {
  return `${bmc.address} ${bmc.port}`;
}
