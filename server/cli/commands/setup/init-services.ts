import type { Config } from "../../../config/config.ts";
import {
  type NetworkServiceName,
  networkServiceNames,
  reasonToStayOff,
} from "../../../doctor/service-obstacles.ts";

export type ServiceChoice = {
  switches: Record<NetworkServiceName, boolean>;
  /** Lines that list the services that are on, and give the reason for each that is off. */
  summary: string[];
};

/** Turns on each network service that is not in `without` and cannot clash with this machine or its network. */
export async function chooseServices(
  config: Config,
  without: readonly string[],
  searchPath: string,
): Promise<ServiceChoice> {
  const switches = { dns: false, nat: false, ntp: false, logs: false };
  const reasons: string[] = [];
  for (const name of networkServiceNames.filter((each) => !without.includes(each))) {
    const reason = await reasonToStayOff(name, config, searchPath);
    if (reason === undefined) switches[name] = true;
    else reasons.push(`  ${name} is off: ${reason}`);
  }
  const on = networkServiceNames.filter((name) => switches[name]);
  return {
    switches,
    summary: [`Network services (networkServices): ${on.join(", ") || "none"}`, ...reasons],
  };
}
