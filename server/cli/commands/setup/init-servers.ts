import type { Config } from "../../../state/config/config.ts";
import { type ServerName, serverNames, reasonToStayOff } from "../../../admin/doctor/server-problems.ts";
import { newHeadValues } from "../../../state/config/template.ts";

export type ServerChoice = {
  switches: Record<ServerName, boolean>;
  /** Lines that list the servers that are on, and give the reason for each that is off. */
  summary: string[];
};

/** Turns on each network server that is not in `without` and cannot clash with this machine or its network. */
export async function chooseServers(
  config: Config,
  without: readonly string[],
  searchPath: string,
): Promise<ServerChoice> {
  const switches = { dns: false, nat: false, ntp: false, logs: false };
  const reasons: string[] = [];
  for (const name of serverNames.filter(
    (each) => newHeadValues.networkServices[each] && !without.includes(each),
  )) {
    const reason = await reasonToStayOff(name, config, searchPath);
    if (reason === undefined) switches[name] = true;
    else reasons.push(`  ${name} is off: ${reason}`);
  }
  const on = serverNames.filter((name) => switches[name]);
  return {
    switches,
    summary: [`Network services (networkServices): ${on.join(", ") || "none"}`, ...reasons],
  };
}
