import type { Launch, Program } from "../../base/os/program.ts";
import { ntpPort, servesTime } from "./probe.ts";

export type TimeServer = {
  address: string;
  /** The subnets that are served. */
  clients: readonly string[];
  /** Distinguishes the files of a second instance. */
  suffix?: string;
};

/**
 * Declares an instance of chronyd that serves the system clock, whether that is synchronized or not. It never adjusts the clock (-x)
 * and reads no configuration file, so it runs beside the program that synchronizes the head, including another chronyd.
 * `launch` returns how to start chronyd with the given arguments.
 */
export function chronyProgram(
  { address, clients, suffix = "" }: TimeServer,
  launch: (args: readonly string[]) => Launch,
): Program {
  // Debian's AppArmor profile allows these files only here. chronyd creates the directory of its socket.
  const files = `/run/chrony/provision-${process.pid}${suffix}`;
  const directives = [
    `bindaddress ${address}`,
    ...clients.map((subnet) => `allow ${subnet}`),
    "local stratum 10",
    "cmdport 0",
    `bindcmdaddress ${files}.sock`,
    `pidfile ${files}.pid`,
  ];
  return {
    name: "chronyd",
    command: () => launch(["-4", "-d", "-x", ...directives]),
    // chronyd keeps running if it cannot open its port.
    checkHealth: async () => {
      if (!(await servesTime(address, 2000)))
        throw new Error(
          `no time from ${address}:${ntpPort}; check whether another program uses this UDP port`,
        );
    },
    limits: { startMs: 20_000 },
  };
}
