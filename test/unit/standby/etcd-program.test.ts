import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { etcdProgram } from "../../../server/standby/etcd-program.ts";
import { writeMembership } from "../../../server/standby/membership.ts";
import { foundingRoster } from "../../../server/standby/transitions.ts";
import { pairMachines } from "../../support/standby/etcd-members.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";

test("etcd is not restarted without its data, although it had none at its first start", (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(join(directory, "etcd"), "", { mode: 0o755 });
  const self = { ...pairMachines[0], id: "head1" };
  const first = { cluster: "test", self, roster: foundingRoster(self, 0, 3000) };
  const { command } = etcdProgram(directory, directory);
  writeMembership(directory, first);
  assert.doesNotThrow(() => command(first));
  // The supervisor repeats the configuration of the first start.
  writeMembership(directory, { ...first, roster: { ...first.roster, revision: 5 } });
  assert.throws(() => command(first), /etcd's data in .* is missing/);
});
