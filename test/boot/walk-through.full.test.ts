import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { pinnedNode } from "../../server/paths.ts";
import { documentedCommands, mpiWalkThrough } from "../support/installation/documented-commands.ts";
import { treeChanges } from "../support/general/file-tree.ts";
import { headAddress, siteAddress } from "../support/installation/head-vm.ts";
import { asAda, buildPackage, TutorialHead } from "../support/installation/tutorial-head.ts";
import { slurmStore } from "../support/slurm/slurm-rack.ts";
import { timeLimit } from "../support/general/time-limit.ts";

/** Every service of the head under its unit, after the steps of docs/tutorial.md. Each test continues from the one before. */
const images = await slurmStore();
const limit = timeLimit(4800);
let machine: TutorialHead;
let cleanSystem: Record<string, string>;

/** Logs, the state of other programs, and what the administrator's own commands change. */
const notCompared =
  /^\/(?:var\/log|var\/lib\/(?:dpkg|apt|nfs\/nfsdcld)|var\/cache\/apt|home\/ada|opt\/images|etc\/network\/interfaces\.d\/eth1|etc\/(?:passwd|g?shadow|group|sub[ug]id)-?)$/;

const head = (script: string): Promise<string> => machine.run(script);
const soon = (script: string): Promise<string> => machine.soon(script);

before(async () => {
  machine = await TutorialHead.start(images, await buildPackage(images.files));
  cleanSystem = await machine.vm.describeFiles(notCompared);
  await machine.followTutorial();
}, limit);

after(async () => {
  await machine?.vm.stop();
  images.remove();
});

test("mpmake on the head runs recipes on the nodes, in the user's home directory", limit, async () => {
  const recipe = String.raw`all: 1.out 2.out 3.out 4.out 5.out\n%%.out:\n\thostname >$@; sleep 5\n`;
  const hosts = await head(asAda(`printf '${recipe}' >Makefile; mpmake -s; sort -u *.out`));
  assert.match(hosts, /^n001$/m);
});

test("DNS, NAT, time and logs work under the unit", limit, async () => {
  const onNode = (script: string): string => asAda(`mexec -n n001 ${script} </dev/null`);
  assert.match(await head(onNode("getent -s dns ahostsv4 n002")), /^10\.0\.1\.\d+ +STREAM n002\./);
  const echo = `net.createServer((socket) => socket.end(socket.remoteAddress)).listen(8000, "${siteAddress}")`;
  machine.vm.spawnOnSite([pinnedNode, "-e", echo]);
  assert.equal(await soon(onNode(`bash -c 'cat </dev/tcp/${siteAddress}/8000'`)), headAddress);
  await soon("provision logs n001 --limit 5000 | grep 'Selected source 10.0.1.1'");
  assert.match(await head("provision status"), /chronyd at 10\.0\.1\.1:123, from the image debian-13@/);
  assert.doesNotMatch(await head("provision status"), /failed/);
});

test("the dashboard serves its pages from the package", limit, async () => {
  const page =
    await head(`secret=$(provision add-token test --role viewer --json | sed -n 's/.*"secret": *"\\([^"]*\\)".*/\\1/p')
    origin=$(provision dashboard 2>/dev/null | cut -d/ -f1-3)
    curl -sSfL -c /run/cookies -d "token=$secret" $origin/login | tee /run/page
    for asset in $(grep -o '"/[^"]*\\.\\(js\\|css\\)[^"]*"' /run/page | tr -d '"'); do curl -sSf -o /dev/null -w 'fetched %{url}\\n' $origin$asset; done`);
  assert.match(page, /id="tile-n002"[^]*^fetched \S+htmx/m);
});

test("HAProxy runs under the unit, and keeps serving while the head restarts", limit, async () => {
  const server = `/usr/local/bin/node -e 'http.createServer((_, out) => out.end(os.hostname())).listen(8080)'`;
  await head(asAda(`mexec --detach -n n001 ${server} </dev/null`));
  await head("provision add-service web --nodes n001 --port 8080 --listen :80");
  assert.equal(await soon("curl -sSf http://10.0.1.1/"), "n001");
  const haproxy = await head("pgrep haproxy");
  assert.equal(await head("systemctl stop provision; curl -sSf http://10.0.1.1/"), "n001");
  await head("systemctl start provision");
  await soon("provision list-services | grep '^web: up'");
  assert.equal(await head("pgrep haproxy"), haproxy);
});

test("the documented commands lead to an MPI job with accounting, under the unit", limit, async () => {
  const outputs: string[] = [];
  for (const command of documentedCommands(mpiWalkThrough)) {
    // The image already has Slurm's packages, so the node needs no reboot.
    if (command === "provision reboot all") await soon("sinfo -hN -t idle | grep n001");
    else if (command.endsWith("sacct")) await soon(`${command} | grep 'hello .*COMPLETED'`);
    // Only one node is on.
    else outputs.push(await head(command.replace("srun -N2", "srun -N1 -n2 --overcommit </dev/null")));
  }
  assert.deepEqual(outputs.at(-1)?.split("\n").toSorted(), ["rank 0 of 2", "rank 1 of 2"]);
});

test("purging the package leaves no process, table or file of these services", limit, async () => {
  await head("apt-get purge -y provision");
  const processes =
    "[h]aproxy|[s]lurmctld|[s]lurmdbd|[m]ariadbd|[m]unged|[l]ib.provision|[m]execd|[r]un.provision";
  assert.equal(await head(`pgrep --list-full --full '${processes}' || true`), "");
  assert.equal(await head("nft list tables; cat /proc/sys/net/ipv4/conf/eth1/forwarding"), "0");
  assert.deepEqual(treeChanges(cleanSystem, await machine.vm.describeFiles(notCompared)), []);
});
