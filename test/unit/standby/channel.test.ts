import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { connect as connectTls } from "node:tls";
import {
  generateIssuer,
  generateMemberKey,
  issueCredentials,
  memberIdOf,
  publicKeyOf,
} from "../../../server/standby/certificates.ts";
import { Channel } from "../../../server/standby/channel.ts";
import { memberPorts } from "../../../server/standby/membership.ts";
import { silentLog } from "../../../server/base/lib/log.ts";

test("a stop closes a connection whose TLS handshake has not finished", async (t) => {
  const key = generateMemberKey();
  // The port is fixed, so each process takes a loopback address of its own.
  const address = `127.77.${(process.pid >> 8) & 255}.${process.pid & 255}`;
  const self = { name: "head1", role: "head", address, id: memberIdOf(publicKeyOf(key)) } as const;
  const { authority: ca, certificate: cert } = issueCredentials(generateIssuer(), self, publicKeyOf(key));
  const roster = { generation: 0, revision: 0, takeoverMs: 10_000, members: [self], invitations: [] };
  const channel = new Channel({ ca, cert, key }, () => ({ cluster: "test", self, roster }), silentLog);
  channel.certified.get("/member", (_request, response) => void response.json("here"));
  await channel.start();
  const socket = connect(memberPorts.channel, address);
  t.after(() => socket.destroy());
  await once(socket, "connect");
  // The server accepts connections in order, so it has the first one when it responds on the second.
  assert.equal(await channel.call(self, "/member"), "here");

  await channel.stop();

  // The other head would keep polling on this connection, and the process would never exit.
  await assert.rejects(once(connectTls({ socket, host: address, ca, cert, key }), "secureConnect"), {
    code: /^(?:ECONNRESET|EPIPE)$/,
  });
});
