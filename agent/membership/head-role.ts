import { X509Certificate } from "node:crypto";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { messageOf } from "../../common/errors.ts";
import type { OwnIdentity } from "./members.ts";
import type { Membership } from "../../common/membership.ts";
import type { RequestRates } from "../../common/request-rates.ts";
import { readIdentity } from "../peers/verify.ts";

/** What a head writes to its own agent's standard input, one a line; the end of the input ends the agent. PEM. */
export type HeadLine =
  | { identity: Pick<OwnIdentity, "certificate" | "key" | "authority"> }
  | { membership: Membership }
  | RequestRates;

type Listener = { identify: (own: OwnIdentity) => void; update: (membership: Membership) => void };

/**
 * Applies identity and membership updates from the head until its stream closes. Invalid lines are logged and
 * skipped.
 */
export async function followHead(
  input: Readable,
  members: Listener,
  say: (line: string) => void,
  onRates: (rates: RequestRates) => void = () => undefined,
): Promise<void> {
  for await (const line of createInterface({ input })) {
    try {
      const message = parse(line);
      if ("identity" in message) members.identify(identityOf(message.identity));
      else if ("requestRates" in message) onRates(message);
      else members.update(message.membership);
    } catch (error) {
      say(`ignored an invalid message from the head: ${messageOf(error)}`);
    }
  }
}

function parse(line: string): HeadLine {
  try {
    return JSON.parse(line) as HeadLine;
  } catch {
    // The parser's own message quotes the text, and the text may have the key in it.
    throw new Error("not valid JSON");
  }
}

function identityOf(pems: Pick<OwnIdentity, "certificate" | "key" | "authority">): OwnIdentity {
  const claim = readIdentity(new X509Certificate(pems.certificate).subjectAltName);
  if (claim === undefined) throw new Error("the certificate does not identify a cluster member");
  return { ...claim, ...pems };
}
