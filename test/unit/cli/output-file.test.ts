import assert from "node:assert/strict";
import {
  appendFileSync,
  chmodSync,
  closeSync,
  constants,
  linkSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { writeImageVersions } from "../../support/images/image-versions.ts";
import { offlineHead } from "../../support/head/offline-head.ts";

const table = (name: string): string => `name,mac\n${name},02:00:00:00:00:01\n`;
const read = (file: string | number): string => readFileSync(file, "utf8");

test("import keeps each hand-written or edited file with its mode, and replaces its own output", async (t) => {
  const { directory, write, run, json } = offlineHead(t);
  const output = write("cluster.yaml", "# hand-written\n");
  const words = (name: string): string[] => ["import", write("rack.csv", table(name)), "--output", output];
  chmodSync(output, 0o640);
  assert.match((await run(...words("n1"))).stderr, /kept the previous \S+ as \S+cluster\.yaml\.~1~/);
  assert.doesNotMatch((await run(...words("n2"))).stderr, /kept/);
  appendFileSync(output, "# edited\n");
  assert.equal((await json<{ kept: string }>(...words("n3"))).kept, `${output}.~2~`);
  write("cluster.yaml", read(output).replace("n3", "renamed"));
  await run(...words("n4"));
  assert.equal(read(`${output}.~1~`), "# hand-written\n");
  assert.match(read(`${output}.~2~`), /n2.*# edited/s);
  assert.match(read(`${output}.~3~`), /renamed/);
  const files = readdirSync(directory).filter((name) => name.startsWith("cluster"));
  assert.deepEqual(
    files.map((name) => statSync(join(directory, name)).mode & 0o777),
    [0o640, 0o640, 0o640, 0o640],
  );
  await run("apply", output, "--dry-run");
});

test("import refuses its input under any name, in a directory, and as an included file", async (t) => {
  const { directory, write, failure } = offlineHead(t);
  mkdirSync(join(directory, "racks"));
  const input = write("racks/rack.csv", table("n1"));
  linkSync(input, join(directory, "hard"));
  symlinkSync(input, join(directory, "soft"));
  const included = write("hosts.conf", "host n1 { hardware ethernet 02:00:00:00:00:01; }\n");
  for (const [source, output] of [
    [input, input],
    [input, join(directory, "hard")],
    [input, join(directory, "soft")],
    [join(directory, "racks"), input],
    [write("dhcpd.conf", `include "${included}";\n`), included],
  ] as const)
    assert.match(await failure("import", source, "--output", output), /is an input of this command/);
  assert.equal(read(input), table("n1"));
});

test("text goes through a link, into a pipe, and to the end of an open file", async (t) => {
  const { directory, write, run, failure } = offlineHead(t);
  const words = ["import", write("rack.csv", table("n1")), "--output"];
  const [link, pipe, dangling] = [
    join(directory, "link"),
    join(directory, "pipe"),
    join(directory, "dangling"),
  ];
  symlinkSync(write("target", "mine"), link);
  await run(...words, link);
  assert.ok(lstatSync(link).isSymbolicLink());
  assert.match(read(link), /n1/);
  assert.equal(read(join(directory, "target.~1~")), "mine");
  symlinkSync("nowhere", dangling);
  assert.match(await failure(...words, dangling), /target does not exist/);

  await execa("mkfifo", [pipe]);
  const [reader, log] = [
    openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK),
    openSync(write("log", "earlier\n"), "a"),
  ];
  t.after(() => {
    for (const each of [reader, log]) closeSync(each);
  });
  await run(...words, pipe);
  assert.match(read(reader), /n1/);
  await run(...words, `/proc/self/fd/${log}`);
  assert.match(read(join(directory, "log")), /^earlier\nversion/);
  symlinkSync("/proc/self/fd/1", join(directory, "stdout"));
  assert.match((await run(...words, join(directory, "stdout"))).stdout, /n1/);
});

test("no command replaces the head's files, an image or a pipe", async (t) => {
  const { directory, config, database, write, run, failure, nodeNames } = offlineHead(t);
  await run("add-node", "n1");
  writeImageVersions(join(directory, "images"), ["20260101-00000001"]);
  const [image, kernel] = [
    "debian-13@20260101-00000001",
    join(directory, "images/debian-13/20260101-00000001/vmlinuz"),
  ];
  const pipe = join(directory, "Vagrantfile");
  await execa("mkfifo", [pipe]);
  const ofImage = [
    ["export-image", "--force", image],
    ["vagrant", "box", "--dry-run", "--image", image, "--output"],
  ];
  const archives = [["backup", "--force"], ...ofImage];
  for (const words of [["export"], ["import", write("rack.csv", table("n2")), "--output"], ...archives]) {
    for (const file of [database, `${database}-wal`, config])
      assert.match(await failure(...words, file), /working files/);
  }
  for (const words of ofImage) assert.match(await failure(...words, kernel), /is an input/);
  for (const words of archives) assert.match(await failure(...words, pipe), /not a regular file/);
  assert.match(await failure("vagrant", "init", "--force", "--directory", directory), /not a regular file/);
  assert.match(await failure("backup", "--force", write("slurm.conf", "")), /is an input/);
  assert.deepEqual(await nodeNames(), ["n1"]);
});

test("an output in a missing directory names that directory", async (t) => {
  const { directory, write, failure } = offlineHead(t);
  const output = join(directory, "site/cluster.yaml");
  const message = await failure("import", write("rack.csv", table("n1")), "--output", output);
  assert.match(message, /the directory \S+\/site does not exist/);
});
