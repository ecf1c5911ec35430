import { authorityOnRoot, headTlsName } from "../../../../common/head-tls.ts";
import type { Ipv4 } from "../../../base/lib/ipv4.ts";
import type { ImageSystem } from "../../../state/model/image-system.ts";
import type { Templates } from "../../../base/template/engine.ts";
import { type OverlayFile, symbolicLink, textFile } from "./overlay-file.ts";
import { timeFiles, type TimeSource } from "./time.ts";

/** How a node reaches the head's network servers. A server that is off is absent. */
export type HeadServers = {
  time?: TimeSource;
  logs?: { address: Ipv4; port: number; nodeId: number; token: string };
};

const logUnit = "provision-logs.service";

/** Returns the files that make a node with systemd use the head's NTP and log servers. */
export function headServerFiles(
  templates: Templates,
  { time, logs }: HeadServers,
  system?: ImageSystem,
): OverlayFile[] {
  const files = timeFiles(time, system);
  if (logs !== undefined) {
    const tls = `AUTHORITY=${authorityOnRoot}\nTLS_NAME=${headTlsName}\n`;
    const environment = `HEAD=${logs.address}\nPORT=${logs.port}\nNODE_ID=${logs.nodeId}\nTOKEN=${logs.token}\n${tls}`;
    const unit = `/usr/lib/systemd/system/${logUnit}`;
    files.push(
      { ...textFile("/etc/provision/logs.env", environment), mode: 0o600, secret: true },
      textFile("/usr/lib/provision/send-journal", templates.render("send-journal", {})),
      textFile(unit, templates.render(logUnit, {})),
      symbolicLink(`/etc/systemd/system/sysinit.target.wants/${logUnit}`, unit),
    );
  }
  return files;
}
