import { X509Certificate } from "node:crypto";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import type { OwnIdentity } from "./members.ts";
import type { Membership } from "../../common/membership.ts";
import { readIdentity } from "../peers/verify.ts";

/** What a head writes to its own agent's standard input, one a line; the end of the input ends the agent. PEM. */
export type HeadLine =
  | { identity: Pick<OwnIdentity, "certificate" | "key" | "authority"> }
  | { membership: Membership };

type Listener = { identify: (own: OwnIdentity) => void; update: (membership: Membership) => void };

/** Takes what the head says until it says no more: stopped in order, or dead. What is not understood is said, and passed over. */
export async function followHead(
  input: Readable,
  members: Listener,
  say: (line: string) => void,
): Promise<void> {
  for await (const line of createInterface({ input })) {
    try {
      const told = parse(line);
      if ("identity" in told) members.identify(identityOf(told.identity));
      else members.update(told.membership);
    } catch (error) {
      say(`a line of the head is not understood: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
}

function parse(line: string): HeadLine {
  try {
    return JSON.parse(line) as HeadLine;
  } catch {
    // The parser's own message quotes the text, and the text may have the key in it.
    throw new Error("not JSON");
  }
}

function identityOf(pems: Pick<OwnIdentity, "certificate" | "key" | "authority">): OwnIdentity {
  const claim = readIdentity(new X509Certificate(pems.certificate).subjectAltName);
  if (claim === undefined) throw new Error("the certificate names no member");
  return { ...claim, ...pems };
}
