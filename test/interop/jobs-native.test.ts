import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { execa } from "execa";
import { readCpuFeatures } from "../../agent/cluster/migration/own-cpu.ts";
import { passingAgent } from "../support/migration/passing-agent.ts";
import { seededBytes } from "../support/general/seed.ts";
import { until } from "../support/general/until.ts";

const nobody = 65_534;
const { place, mexec, environment, stop } = await passingAgent();
after(stop);

const run = (argv: readonly string[], options = {}) =>
  execa(mexec, argv, { env: environment, extendEnv: false, reject: false, cwd: place, ...options });

const shell = (script: string, options = {}) => run(["--", "sh", "-c", script], options);

it("reads the XSAVE sizes of an x86 CPU, and none on other architectures", () => {
  const { xsave, flags } = readCpuFeatures(mexec);
  if (process.arch !== "x64") return assert.equal(xsave, undefined);
  // The legacy area and the header have 576 bytes, and AVX adds 256.
  const least = flags.includes("avx") ? 832 : flags.includes("xsave") ? 576 : 0;
  assert.ok(xsave.enabledBytes >= least && xsave.supportedBytes >= xsave.enabledBytes, JSON.stringify(xsave));
});

describe("a remote command", () => {
  it("keeps stdout and stderr separate and returns its exit status", async () => {
    const result = await shell("echo out; echo err >&2; exit 7");
    assert.deepEqual([result.stdout, result.stderr, result.exitCode], ["out", "err", 7]);
  });

  it("makes mexec exit with the signal that killed it", async () => {
    for (const signal of ["TERM", "KILL", "SEGV", "USR1"]) {
      const result = await shell(`kill -${signal} $$`);
      assert.equal(result.signal, `SIG${signal}`);
    }
  });

  it("passes megabytes of binary data in both directions", async () => {
    const input = seededBytes(8_000_011);
    const result = await run(["--", "sh", "-c", "tee /dev/stderr"], {
      input,
      encoding: "buffer",
      maxBuffer: 1e8,
    });
    assert.ok(input.equals(result.stdout as unknown as Uint8Array), "stdout");
    assert.ok(input.equals(result.stderr as unknown as Uint8Array), "stderr");
  });

  it("runs with the same user, directory, environment, umask and limits", async () => {
    const script = "id -u; id -g; id -G; pwd; umask; ulimit -n; nice; cat /proc/self/oom_score_adj; env";
    const wrapped = ["-c", `umask 027; ulimit -n 777; exec "$@"`, "sh"];
    const as = { uid: nobody, gid: nobody, env: { ...environment, ODD: "a\nb \u00e9" }, cwd: "/usr" };
    const there = await execa("sh", [...wrapped, mexec, "sh", "-c", script], { ...as, extendEnv: false });
    const here = await execa("sh", [...wrapped, "sh", "-c", script], { ...as, extendEnv: false });
    assert.equal(there.stdout, here.stdout.replace(/\n(-?\d+)\n(?=PWD|ODD|PATH|PROV)/, "\n0\n"));
  });

  it("has the node's limit on locked memory instead of the caller's", async () => {
    const script = "ulimit -Sl; ulimit -Hl";
    const wrapped = ["-c", `ulimit -l 16; exec "$@"`, "sh", mexec, "sh", "-c", script];
    const there = await execa("sh", wrapped, { env: environment, extendEnv: false, cwd: place });
    assert.equal(there.stdout, (await execa("sh", ["-c", script])).stdout);
  });

  it("can reopen its standard streams", async () => {
    const result = await shell("echo one > /dev/stdout; echo two > /dev/stderr; cat /dev/stdin", {
      input: "three",
      uid: nobody,
      gid: nobody,
    });
    assert.deepEqual([result.stdout, result.stderr], ["one\nthree", "two"]);
  });

  it("runs in the --chdir directory, which may be a relative path", async () => {
    mkdirSync(join(place, "sub"));
    assert.equal((await run(["-C", "sub", "pwd"])).stdout, join(place, "sub"));
    assert.equal((await run(["-C", "/usr", "pwd"])).stdout, "/usr");
  });

  it("fails with the exit statuses of a shell if it cannot be run", async () => {
    const missing = await run(["no-such-command"]);
    assert.equal(missing.exitCode, 127);
    assert.match(missing.stderr, /^mexec: .*: cannot run no-such-command: No such file or directory$/);
    writeFileSync(join(place, "plain"), "text");
    assert.equal((await run(["./plain"])).exitCode, 126);
    assert.equal((await run(["-C", "/no/such/place", "true"])).exitCode, 255);
  });
});

describe("closed and redirected streams", () => {
  it("the command gets SIGPIPE when its reader exits", async () => {
    const result = await execa(
      "bash",
      ["-c", `"$1" yes | head -n 1; echo "\${PIPESTATUS[0]}"`, "bash", mexec],
      { env: environment },
    );
    assert.equal(result.stdout, "y\n141");
  });

  it("input that the command did not read remains for the next reader", async () => {
    const lines = join(place, "lines");
    writeFileSync(lines, "one\ntwo\nthree\n");
    const script = `while read line; do echo "$line"; "$1" true; done < lines; "$1" sh -c 'read line; echo "$line"' < lines`;
    const result = await execa("bash", ["-c", script, "bash", mexec], { env: environment, cwd: place });
    assert.equal(result.stdout, "one\ntwo\nthree\none");
  });

  it("mexec fails if its output goes to a full disk", async () => {
    const result = await execa("bash", ["-c", `"$1" echo text > /dev/full`, "bash", mexec], {
      env: environment,
      reject: false,
    });
    assert.equal(result.exitCode, 255);
    assert.match(result.stderr, /cannot write standard output: No space left on device/);
  });

  it("output order is preserved when stdout and stderr are the same file", async () => {
    const result = await execa(
      "bash",
      [
        "-c",
        `"$1" sh -c 'for i in 1 2 3 4 5; do echo o$i; echo e$i >&2; done' > both 2>&1; cat both`,
        "bash",
        mexec,
      ],
      {
        env: environment,
        cwd: place,
      },
    );
    assert.equal(result.stdout, [1, 2, 3, 4, 5].flatMap((i) => [`o${i}`, `e${i}`]).join("\n"));
  });
});

describe("no process is left running", () => {
  const processes = async (mark: string): Promise<string> =>
    (await execa("pgrep", ["-f", mark], { reject: false })).stdout;

  /** Polls until no process matches, because killed processes exit asynchronously. */
  async function gone(mark: string): Promise<void> {
    await until(`no process matches ${mark}`, async () => (await processes(mark)) === "");
  }

  it("after the client is killed", async () => {
    const child = run(["sh", "-c", "setsid sleep 61234 & echo up; exec sleep 61234"], { buffer: false });
    await once(child.stdout, "data");
    child.kill("SIGKILL");
    await child;
    await gone("sleep 6123[4]");
  });

  it("after a command that started a daemon exits", async () => {
    const result = await shell("setsid sleep 61235 & echo done");
    assert.deepEqual([result.stdout, result.exitCode], ["done", 0]);
    await gone("sleep 6123[5]");
  });

  it("after the command handles a forwarded signal and exits", async () => {
    const child = run(["sh", "-c", "trap 'echo caught; exit 3' TERM; echo up; while :; do sleep 0.01; done"]);
    await once(child.stdout, "data");
    child.kill("SIGTERM");
    const result = await child;
    assert.deepEqual([result.stdout, result.exitCode], ["up\ncaught", 3]);
  });
});

it("-t gives the command a terminal of the same size as the user's", async () => {
  const result = await execa(
    "script",
    [
      "-qec",
      `stty rows 33 cols 77; ${mexec} -t sh -c 'tty; stty size; test -t 0 && test -t 1 && test -t 2 && echo all'`,
      "/dev/null",
    ],
    {
      env: environment,
    },
  );
  assert.match(result.stdout, /^\/dev\/pts\/\d+\r\n33 77\r\nall\r?$/);
});

it("other users cannot read a job's environment", async () => {
  const secret = randomBytes(16).toString("hex");
  const look = `cat /proc/*/cmdline /proc/*/environ 2>/dev/null | tr '\\0' '\\n' | grep -c -f mark`;
  writeFileSync(join(place, "mark"), secret);
  const child = run(["sh", "-c", "echo up; exec sleep 60"], {
    env: { ...environment, SECRET: secret },
    buffer: false,
  });
  await once(child.stdout, "data");
  const own = await run(["sh", "-c", look]);
  const others = await run(["sh", "-c", look], { uid: nobody, gid: nobody });
  child.kill("SIGKILL");
  assert.deepEqual([Number(own.stdout) > 0, others.stdout], [true, "0"]);
});
