import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { authorizedKeyError, privateKeyError } from "../../../../server/base/lib/ssh-keys.ts";
import { generateSshHostKey } from "../../../../server/nodes/overlay/files/ssh-host-key.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO2F+WE/zjXh/GJPpI5B7UUSy/Kz3VaNm/qlEYSwHTmW";

/** Returns the lines that `ssh-keygen -l` reads as keys. Each gets its index as its comment. */
function readByKeygen(lines: readonly string[]): string[] {
  const input = lines.map((line, index) => `${line} ${index}\n`).join("");
  const { stdout } = spawnSync("ssh-keygen", ["-l", "-f", "-"], { input, encoding: "utf8" });
  return [...stdout.matchAll(/ (\d+) \([\w-]+\)$/gm)].map(([, index]) => lines[Number(index)] ?? "");
}

/** Returns a key of a security token, which ssh-keygen cannot generate without one. */
function securityKey(): string {
  const type = "sk-ssh-ed25519@openssh.com";
  const fields = [Buffer.from(type), Buffer.alloc(32, 7), Buffer.from("ssh:")];
  const blob = Buffer.concat(fields.flatMap((field) => [Buffer.from([0, 0, 0, field.length]), field]));
  return `${type} ${blob.toString("base64")}`;
}

test("accepts the same whole, truncated and damaged keys as ssh-keygen", (t) => {
  const directory = temporaryDirectory(t);
  const generate = (type: string, bits: string): string => {
    const file = join(directory, type + bits);
    execFileSync("ssh-keygen", ["-q", "-t", type, "-b", bits, "-N", "", "-C", "", "-f", file]);
    return readFileSync(`${file}.pub`, "utf8").trim();
  };
  const ecdsa = ["256", "384", "521"].map((bits) => generate("ecdsa", bits));
  const keys = [generate("ed25519", "256"), generate("rsa", "1024"), ...ecdsa, securityKey()];
  const damaged = keys.flatMap((line) =>
    Array.from({ length: line.length }, (_, at) => [
      line.slice(0, at),
      line.slice(0, at) + line.slice(at + 1),
      `${line.slice(0, at)} ${line.slice(at)}`,
    ]).flat(),
  );
  const offCurve = ecdsa.map(
    (line) =>
      line.slice(0, -20) +
      line.slice(-19, -9) +
      "AB".replace(line.at(-9) ?? "", "").charAt(0) +
      line.slice(-9),
  );
  const lines = [...keys, ...damaged, ...offCurve, `${key}AAAA`, key.replace("ssh-ed25519", "ssh-rsa")];
  const accepted = lines.filter((line) => authorizedKeyError(line.trim()) === undefined);
  assert.deepEqual(accepted, readByKeygen(lines));
  assert.deepEqual(accepted.slice(0, keys.length), keys);

  execFileSync("ssh-keygen", [
    "-q",
    "-s",
    join(directory, "ed25519256"),
    "-I",
    "ada",
    join(directory, "ecdsa256.pub"),
  ]);
  const certificate = readFileSync(join(directory, "ecdsa256-cert.pub"), "utf8").trim();
  assert.equal(authorizedKeyError(certificate), undefined);
  assert.match(authorizedKeyError(certificate.slice(0, 400)) ?? "", /incomplete/);
});

test("accepts options, tabs and comments as ssh-keygen does", () => {
  const lines = [
    `from="10.0.1.1,10.0.1.2",no-X11-forwarding ${key}`,
    `restrict,pty\t${key.replace(" ", "\t")}`,
    `cert-authority,principals="ada" ${key.replace(" ", "  ")}`,
    String.raw`command="echo \"a, b\" ssh-rsa" ${key} Ada's "laptop`,
  ];
  assert.deepEqual(lines.map(authorizedKeyError), [undefined, undefined, undefined, undefined]);
  assert.deepEqual(readByKeygen(lines), lines);
});

test("names the mistake in a key", () => {
  for (const [line, message] of [
    [key.slice(0, 50), /is incomplete/],
    [`${key.slice(0, 50)} ${key.slice(50)}`, /space in the middle/],
    [`no-ptty ${key}`, /no key option no-ptty/],
    [`from=10.0.1.1 ${key}`, /needs a value in double quotes/],
    [`from="10.0.1.1 ${key}`, /not closed/],
    [`restrict, pty ${key}`, /no spaces/],
    ["-----BEGIN OPENSSH PRIVATE KEY-----", /is a private key/],
    ["---- BEGIN SSH2 PUBLIC KEY ----", /ssh-keygen -i/],
    ["/root/.ssh/id_ed25519.pub", /expected an OpenSSH public key/],
  ] as const)
    assert.match(authorizedKeyError(line) ?? "", message);
});

test("refuses a private key that lacks a line or belongs to another public key", () => {
  const { privateKey, publicKey } = generateSshHostKey("n1");
  assert.equal(privateKeyError(privateKey, publicKey), undefined);
  assert.match(
    privateKeyError(privateKey.split("\n").toSpliced(3, 1).join("\n"), publicKey) ?? "",
    /incomplete/,
  );
  assert.match(privateKeyError(privateKey, key) ?? "", /does not belong/);
});
