import { dirname, join } from "node:path";
import type { Config } from "../../state/config/config.ts";
import type { PowerDriver } from "../../state/model/power.ts";
import type { Bmc } from "../../state/model/settings/bmc.ts";
import { commandDriver } from "./command.ts";
import { IpmiDriver } from "./ipmi/driver.ts";
import { KnownCertificates } from "./redfish/certificates.ts";
import { RedfishSession } from "./redfish/session.ts";
import { RedfishSystem } from "./redfish/system.ts";
import { httpsTransport } from "./redfish/transport.ts";
import type { PowerTiming } from "./timing.ts";
import { wakeOnLanDriver } from "./wake-on-lan.ts";

type Site = Pick<Config, "file" | "stateDirectory" | "networks">;

const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** Returns the drivers that `bmc.driver` can name. */
export function createPowerDrivers(
  { file, stateDirectory, networks }: Site,
  { pollMs, requestMs, changeMs }: PowerTiming,
): Readonly<Record<NonNullable<Bmc["driver"]>, PowerDriver>> {
  const ipmi = new IpmiDriver(systemPath);
  const certificates = new KnownCertificates(join(stateDirectory, "bmc-certificates"));
  return {
    ipmi,
    redfish: {
      silenceHint: "check that the BMC is reachable, and that Redfish is enabled",
      control: (target) =>
        new RedfishSystem(
          target,
          new RedfishSession(target, httpsTransport(target, certificates, requestMs), pollMs),
        ),
      // Redfish does not carry a console. `bmc.port` is that of HTTPS here.
      console: ({ bmc: { port: _port, ...bmc }, ...target }, options) =>
        ipmi.console({ ...target, bmc }, options),
    },
    wol: wakeOnLanDriver(networks),
    command: commandDriver(join(dirname(file), "power"), { requestMs, changeMs }),
  };
}
