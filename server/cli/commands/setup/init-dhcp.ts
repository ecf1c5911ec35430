import type { ConfigValues } from "../../../state/config/template.ts";
import { usageError } from "../../output/errors.ts";
import { ask } from "../../prompt.ts";
import type { Run } from "../../run.ts";
import { dhcpServersOn } from "./dhcp-servers.ts";

export type DhcpFlags = { pool?: string; proxy?: boolean; secondDhcpServer?: boolean };

/**
 * Returns the values with which the head does no harm to the clients of another DHCP server.
 * @throws AppError if the administrator has to choose which server assigns the addresses
 */
export async function besideOtherServers(run: Run<DhcpFlags>, values: ConfigValues): Promise<ConfigValues> {
  const { pool, proxy, secondDhcpServer } = run.options;
  if (proxy === true) return values;
  if (secondDhcpServer === true) {
    if (pool !== undefined) return { ...values, authoritative: false };
    throw usageError(
      "--pool",
      "required with --second-dhcp-server: give a range that the other server does not use",
    );
  }

  const search = await dhcpServersOn(values.interface);
  if ("problem" in search) {
    const failure = `cannot probe for other DHCP servers on ${values.interface}: ${search.problem.message}`;
    if (pool === undefined) {
      const hint = `--pool ${values.pool} if this network has no other DHCP server`;
      throw usageError("--pool", `required unless --proxy is given: ${failure}`, hint);
    }
    // A head is often set up before its cable is connected.
    run.terminal.err(
      `provision: warning: ${failure}; before you start the head, run provision doctor --probe`,
    );
    return values;
  }
  if (search.servers.length === 0) return values;

  const found = `another DHCP server (${search.servers.join(", ")}) already assigns addresses on ${values.interface}`;
  if (run.terminal.interactive) {
    const isYes = await ask(
      `Warning: ${found}.\nRun alongside it and supply only boot information (proxyDHCP)? [y/N] `,
    );
    const { pool: _, ...others } = values;
    if (isYes) return { ...others, dhcpMode: "proxy" };
  }
  const choices = [
    "check --interface, or stop the other server",
    "--proxy without --pool, to leave the addresses to it",
    "--second-dhcp-server, with a --pool outside its range",
  ];
  throw usageError("", `${found}; the head would reject its clients`, choices.join("\n     "));
}
