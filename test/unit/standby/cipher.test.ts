import assert from "node:assert/strict";
import { test } from "node:test";
import { Cipher, generateDataKey } from "../../../server/standby/cipher.ts";

const cipher = new Cipher(generateDataKey());
const secret = Buffer.from("the cluster's private key");

test("a value is decrypted with the same key and name, and differs each time that it is encrypted", () => {
  const [first, second] = [cipher.encrypt("a", secret), cipher.encrypt("a", secret)];
  assert.deepEqual(cipher.decrypt("a", first), secret);
  assert.notDeepEqual(first.subarray(-40), second.subarray(-40));
  assert.equal(first.includes("private"), false);
});

test("a value is refused with another key, under another name, or after any change or truncation", () => {
  const value = cipher.encrypt("a", secret);
  assert.throws(() => new Cipher(generateDataKey()).decrypt("a", value), /wrong data key/);
  assert.throws(() => cipher.decrypt("b", value), /cannot decrypt b/);
  for (let at = 0; at < value.length; at++) {
    const changed = Buffer.from(value.map((byte, index) => (index === at ? byte ^ 1 : byte)));
    assert.throws(() => cipher.decrypt("a", changed), /cannot decrypt/);
    assert.throws(() => cipher.decrypt("a", value.subarray(0, at)), /cannot decrypt/);
  }
});

test("a truncated data key is refused", () => {
  assert.throws(() => new Cipher(generateDataKey().slice(2)), /data key is damaged/);
});
