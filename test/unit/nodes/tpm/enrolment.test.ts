import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { identityChecks } from "../../../../server/nodes/tpm/doctor.ts";
import { decodeEvidence } from "../../../../server/nodes/tpm/evidence.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { recordedEvidence } from "../../../support/hardware/tpm-evidence.ts";

const fingerprints = {
  ecc: decodeEvidence(recordedEvidence("ecc")).endorsementKey.fingerprint,
  rsa: decodeEvidence(recordedEvidence("rsa")).endorsementKey.fingerprint,
};

/** Serves n1 to n3, of which n1 and n2 inherit the need for approval. `present` sends a TPM's keys that the head does not accept. */
async function headWithApproval(t: TestContext) {
  const head = await serveHead(t);
  await head.run("add-group", "strict", "--setting", "tpm.enrol=approval", "--setting", "tpm.required=true");
  await head.run("add-node", "n[1-2]", "--mac", "52:54:00:00:00:01+", "--group", "strict");
  await head.run("add-node", "n3", "--mac", "52:54:00:00:00:03");
  const { identities, directory } = head.core;
  const nodeOf = (name: string) => directory.byName(name) ?? assert.fail(name);
  const present = (name: string, algorithm: "ecc" | "rsa"): void => {
    const request = { bootId: "boot", address: "10.9.0.7" };
    assert.throws(() => identities.challenge(nodeOf(name), request, recordedEvidence(algorithm)), {
      code: "conflict",
    });
  };
  return { ...head, nodeOf, present, identityOf: (name: string) => identities.of(nodeOf(name)) };
}

test("approval of a range skips nodes that no TPM or several TPMs have claimed", async (t) => {
  const { core, run, present, nodeOf, identityOf } = await headWithApproval(t);
  present("n1", "ecc");
  present("n2", "ecc");
  // Other refusals must not make the head forget the first TPM.
  for (const ticket of ["none", "failed once", "failed twice"])
    await assert.rejects(
      core.identities.admit(nodeOf("n2"), { bootId: "boot", address: "10.9.0.7" }, ticket),
    );
  present("n2", "rsa");
  const { changed, failed } = await core.useCases.identities.enrol({ range: "all", dryRun: true });
  assert.deepEqual(changed, ["n1"]);
  assert.match(
    failed.map(({ name, message }) => `${name} ${message}`).join("\n"),
    /^n2 .*several TPMs.*\nn3 has no TPM/,
  );
  assert.equal(identityOf("n1").method, "none");

  await run("tpm", "enroll", "all");
  assert.deepEqual(
    [identityOf("n1").fingerprint, identityOf("n2").fingerprint],
    [fingerprints.ecc, undefined],
  );
  assert.match(await run("history"), /enrol the waiting TPM for n1/);
});

test("a fingerprint must be valid and name one node", async (t) => {
  const { refuse } = await headWithApproval(t);
  assert.match(
    await refuse("tpm", "enroll", "n1", "--fingerprint", "abc"),
    /--fingerprint: expected ecc: or rsa:/,
  );
  assert.match(await refuse("tpm", "enroll", "all", "--fingerprint", fingerprints.ecc), /the range has 3/);
  assert.match(
    await refuse("tpm", "enroll", "n1", "--forget", "--fingerprint", fingerprints.ecc),
    /forgotten/,
  );
  assert.match(await refuse("set-node", "n1", "--setting", "tpm.fingerprint=abc"), /expected ecc: or rsa:/);
});

test("the setting tpm.fingerprint overrides an enrolment, and `why` then suggests changing the setting", async (t) => {
  const { core, run, present, identityOf } = await headWithApproval(t);
  await run("tpm", "enroll", "n3", "--fingerprint", fingerprints.ecc);
  await run("set-node", "n3", "--setting", `tpm.fingerprint=${fingerprints.rsa}`);
  present("n3", "ecc");
  assert.deepEqual(identityOf("n3"), { method: "tpm", fingerprint: fingerprints.rsa });
  const { tryNext } = await core.useCases.diagnose.why("n3");
  assert.ok(tryNext[0]?.endsWith(`provision set-node n3 --setting tpm.fingerprint=${fingerprints.ecc}`));
  assert.equal((await core.useCases.identities.enrol({ range: "n3", forget: true })).failed.length, 1);
});

test("list-nodes, show-node, doctor and the dashboard show how each node is identified", async (t) => {
  const { core, run, present } = await headWithApproval(t);
  await run("tpm", "enroll", "n1", "--fingerprint", fingerprints.ecc);
  present("n2", "rsa");
  assert.match(await run("list-nodes"), /^n1 .* TPM .*\nn2 .* needs approval .*\nn3 .* address /m);
  assert.match(
    await run("show-node", "n1"),
    new RegExp(`identified by +TPM\\s+${fingerprints.ecc}\\s+enrolled`),
  );
  const { nodes } = await core.useCases.rack.snapshot();
  assert.deepEqual(
    nodes.map(({ identity }) => identity),
    ["TPM", "needs approval", "address"],
  );
  const checks = identityChecks({ identities: await core.useCases.identities.summary() });
  assert.deepEqual(
    checks.map(({ state, message }) => `${state} ${message}`),
    [
      "ok by TPM: n1\nby address only: n3\nTPM required, but not enrolled yet: n2",
      "warn TPMs that wait for approval: n2",
    ],
  );
});

test("doctor and why name the nodes that have the same TPM key, until one gets another", async (t) => {
  const { core, run } = await headWithApproval(t);
  const warnings = async (): Promise<string> =>
    identityChecks({ identities: await core.useCases.identities.summary() })
      .flatMap(({ state, message }) => (state === "warn" ? message : []))
      .join();
  const findings = async (name: string): Promise<string> =>
    (await core.useCases.diagnose.why(name)).findings.join();
  await run("tpm", "enroll", "n1", "--fingerprint", fingerprints.ecc);
  await run("set-node", "n3", "--setting", `tpm.fingerprint=${fingerprints.ecc}`);
  assert.match(await warnings(), /^nodes that share a TPM key.*: n\[1,3\]$/);
  assert.match(await findings("n1"), /same TPM key as n3,/);
  assert.doesNotMatch(await findings("n2"), /same TPM key/);
  await run("tpm", "enroll", "n1", "--fingerprint", fingerprints.rsa);
  assert.equal(await warnings(), "");
  assert.doesNotMatch(await findings("n3"), /same TPM key/);
});
