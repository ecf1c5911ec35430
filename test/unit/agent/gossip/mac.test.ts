import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";
import { fc } from "../../../support/general/fast-check.ts";
import { hmacSha256 } from "../../../../agent/gossip/mac.ts";

test("the result equals OpenSSL's HMAC-SHA256 for any sequence of keys and messages", () => {
  const bytes = (most: number) => fc.uint8Array({ maxLength: most });
  const keys = fc.array(bytes(200), { minLength: 1, maxLength: 3 });
  fc.assert(
    fc.property(keys, fc.array(bytes(5000), { minLength: 1 }), (secrets, messages) => {
      for (const message of messages)
        for (const secret of secrets)
          assert.equal(
            hmacSha256(secret, message),
            createHmac("sha256", secret).update(message).digest("latin1"),
          );
    }),
  );
});
