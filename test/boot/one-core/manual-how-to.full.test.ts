import { test } from "node:test";
import { timeLimit } from "../../support/general/time-limit.ts";
import {
  documentedBlocks,
  documentedCommands,
  firstWalkThrough,
} from "../../support/installation/documented-commands.ts";
import { privateHead } from "../../support/manual/private-head.ts";

test("how-to.md shows real output for the steps that need no boot", timeLimit(600), async (t) => {
  const { run, serve, check } = await privateHead(t);
  for (const command of documentedCommands(firstWalkThrough))
    if (/^provision (?:init|add-node) /.test(command)) await run(command);
  const [management] = documentedBlocks("how-to.md", "Bring up a new rack", "yaml");
  await run(`ip link add eth2 up type bridge; ip address add 10.16.0.1/16 dev eth2
    echo '${management}' >>/etc/provision/provision.yaml`);
  await serve();
  await check("how-to.md");
});
