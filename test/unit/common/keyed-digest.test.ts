import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";
import { fc } from "../../support/general/fast-check.ts";
import { KeyedDigest } from "../../../common/keyed-digest.ts";

test("the digest matches test case 2 of RFC 4231", () => {
  assert.equal(
    new KeyedDigest("Jefe").of("what do ya want for nothing?"),
    "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843",
  );
});

test("the digest equals HMAC-SHA-256 for any key and any sequence of texts", () => {
  const anything = fc.string({ unit: "binary", maxLength: 200 });
  fc.assert(
    fc.property(anything, fc.array(anything, { minLength: 1, maxLength: 5 }), (key, texts) => {
      const digest = new KeyedDigest(key);
      for (const text of texts.flatMap((each) => [each, Buffer.from(each)]))
        assert.equal(digest.of(text), createHmac("sha256", key).update(text).digest("hex"));
    }),
  );
});
