import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { test } from "node:test";
import { NotificationUseCases } from "../../../../server/admin/notifications/use-cases.ts";
import { problemFinder } from "../../../../server/admin/use-cases/problems.ts";
import { withoutQuotations } from "../../../../server/admin/use-cases/redaction.ts";
import { readOrEmpty } from "../../../../server/base/os/files.ts";
import { ProblemStore } from "../../../../server/state/store/problem-store.ts";
import { healthScene } from "../../../support/health-scene.ts";
import { temporaryDirectory } from "../../../support/temporary.ts";
import { until } from "../../../support/until.ts";
import { provision } from "../../cli/in-process.ts";
import { serveDashboard } from "../dashboard/dashboard-fixture.ts";

const problems = [
  { kind: "filesystem", subject: "/scratch", message: "cannot be written: I/O error, on sda" },
];

test("a dead scratch disk fails the check mounts and status --check, and storage is not ok", async (t) => {
  const { core, run, logIn } = await serveDashboard(t);
  const { report } = healthScene(core);
  const settings = [
    "disks.ssd.count=1",
    "disks.ssd.size=1GB",
    'filesystems."/scratch".on={"disk":"ssd"}',
    'filesystems."/scratch".type=ext4',
  ];
  await run("set-node", "n1", ...settings.flatMap((each) => ["--setting", each]));
  const status = (...flags) => provision(["status", ...flags, "--config", core.config.file]);
  const filesystems = [{ target: "/scratch", on: "disk ssd", type: "ext4", mounted: true }];
  await report("n1", { storage: { arrays: [], filesystems, refusals: [], disks: [], done: [] } });
  assert.equal((await status("--check")).status, 0);

  await report("n1", { problems });
  assert.deepEqual(
    [...core.nodeChecks.failures.values()].flat().map(({ check }) => check),
    ["mounts"],
  );
  const checked = await status("--check");
  assert.deepEqual([checked.status, (await status()).status], [1, 0]);
  assert.match(checked.stdout, /^problem +n1: filesystem \/scratch: cannot be written/m);
  assert.match(checked.stdout, /^node storage +1 failed$/m);
  assert.match(await run("list-nodes", "n1"), /failed \/scratch/);
  assert.match((await (await logIn()).get("/")).text, /cannot be written/);

  await report("n1", { problems: [{ kind: "disk", subject: "Z1", message: "SMART: failing" }] });
  assert.equal(core.nodeChecks.failures.size, 0);
  assert.match(await run("list-nodes", "n1"), /failing disk/);
});

test("a problem's absence counts only if the node is up and has run its check", async (t) => {
  const { core } = await serveDashboard(t);
  const { report, reboot } = healthScene(core);
  const finder = problemFinder(core, core.useCases.rack);
  await report("n1", { problems });
  const [found] = await finder.all();
  reboot("n1");
  assert.deepEqual([await finder.all(), finder.isUnknown(found)], [[], true]);
  await report("n1", { pendingChecks: ["mounts"] });
  assert.equal(finder.isUnknown(found), true);
  await report("n1", { pendingChecks: [] });
  assert.equal(finder.isUnknown(found), false);
});

test("a failing command shows in the status, and the message arrives once it works", async (t) => {
  const mailbox = `${temporaryDirectory(t)}/mailbox`;
  const { core, run, refuse } = await serveDashboard(t, `notifications: { command: "cat >>${mailbox}/new" }`);
  const fastClock = { nowMs: () => performance.now() * 100 };
  const component = new NotificationUseCases(
    core,
    problemFinder(core, core.useCases.rack),
    fastClock,
  ).component();
  await healthScene(core).report("n1", { problems });
  await component.start();
  try {
    assert.match(
      await refuse("health", "notify"),
      /notifications.command failed \(exit status \d\): .*mailbox/,
    );
    await until("a failure", () => component.status().state === "degraded");
    assert.match(
      withoutQuotations(component.status(), { role: "viewer" }).detail,
      /^1 open, 1 to send; .*\(exit status \d\)$/,
    );
    mkdirSync(mailbox);
    await until("a success", () => component.status().state === undefined);
  } finally {
    await component.stop();
  }
  assert.match(readOrEmpty(`${mailbox}/new`), /^ {2}n1: filesystem \/scratch: cannot be written/m);
  assert.partialDeepStrictEqual(await new ProblemStore(core.database).all(), [{ node: "n1", sent: 0 }]);
  await run("health", "notify", "--dry-run");
  assert.match(await run("health", "notify"), /^sent: /);
  assert.equal(readOrEmpty(`${mailbox}/new`).match(/test message/g).length, 1);
});
