import assert from "node:assert/strict";
import { chmodSync, chownSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { cachedNativeProgram } from "../support/jobs/cached-compiler.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

/** Makes the calls with which CRIU reaches a job's files, and prints whether each succeeds. */
const probe = `#define _GNU_SOURCE
#define _FILE_OFFSET_BITS 64
#include <fcntl.h>
#include <stdio.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>
int main(void) {
  struct stat status;
  printf("open %d, ", openat(AT_FDCWD, "home/file", O_RDWR) >= 0);
  printf("stat %d, ", fstatat(AT_FDCWD, "home/file", &status, 0) == 0);
  printf("group %d, ", openat(AT_FDCWD, "project/file", O_RDONLY) >= 0);
  printf("stranger %d, ", openat(AT_FDCWD, "stranger/file", O_RDONLY) >= 0);
  printf("create %d, ", openat(AT_FDCWD, "home/new", O_RDWR | O_CREAT, 0600) >= 0);
  printf("chdir %d, ", fchdir(openat(AT_FDCWD, "home", O_PATH)) == 0);
  printf("as %d", setfsuid(-1));
}
`;

test("CRIU gets the access of a job's owner where root has none, and creates nothing with it", async (t) => {
  const cwd = temporaryDirectory(t);
  chmodSync(cwd, 0o755);
  const owners = { home: [60_000, 60_000], project: [60_001, 60_005], stranger: [60_001, 60_001] };
  for (const [name, [uid, gid]] of Object.entries(owners)) {
    mkdirSync(join(cwd, name), { mode: 0o750 });
    writeFileSync(join(cwd, name, "file"), "");
    for (const path of [name, `${name}/file`]) chownSync(join(cwd, path), uid, gid);
  }
  await execa("cc", ["-x", "c", "-o", "probe", "-"], { cwd, input: probe });
  // Without these capabilities, root is denied as it is by an NFS server.
  const squashed = ["--bounding-set", "-dac_override,-dac_read_search"];
  const run = async (...prefix: string[]) =>
    (await execa("setpriv", [...squashed, ...prefix, "./probe"], { cwd })).stdout;
  const mexec = await cachedNativeProgram(join(cwd, "native"));

  assert.equal(await run(), "open 0, stat 0, group 0, stranger 0, create 0, chdir 0, as 0");
  assert.equal(
    await run(mexec, "--owner-access", "60000", "60000", "60004,60005"),
    "open 1, stat 1, group 1, stranger 0, create 0, chdir 1, as 0",
  );
  assert.equal(existsSync(join(cwd, "home/new")), false);
});

const reader = `#define _GNU_SOURCE
#define _FILE_OFFSET_BITS 64
#include <stdio.h>
#include <sys/uio.h>
#include <unistd.h>
static char memory[20 << 20];
int main(void) {
  const int file = fileno(tmpfile());
  const struct iovec parts[] = {{memory, 1 << 20}, {memory + (1 << 20), 2 << 20}, {memory + (3 << 20), 16 << 20}};
  if (ftruncate(file, 32 << 20) != 0 || pwrite(file, "ab", 2, 4096) != 2) return 1;
  printf("%zd ", preadv(file, parts, 3, 4096) >> 20);
  printf("%zd ", preadv(file, parts + 2, 1, 4097) >> 20);
  printf("%s %s", memory, memory + (3 << 20));
}
`;

test("CRIU reads at most 8 MiB of pages at once, so that it frees its images in small steps", async (t) => {
  const cwd = temporaryDirectory(t);
  await execa("cc", ["-x", "c", "-o", "reader", "-"], { cwd, input: reader });
  const mexec = await cachedNativeProgram(join(cwd, "native"));
  const { stdout } = await execa(mexec, ["--owner-access", "0", "0", "", "./reader"], { cwd });
  assert.equal(stdout, "3 8 ab b");
});

/** Stops a child as CRIU does before it releases a restored thread, and then kills it as another thread of the job may. */
const tracer = `#include <signal.h>
#include <stdio.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>
static long word = 42;
int main(void) {
  const pid_t child = fork();
  if (child == 0) return pause();
  if (ptrace(PTRACE_SEIZE, child, NULL, NULL) != 0 || ptrace(PTRACE_INTERRUPT, child, NULL, NULL) != 0) return 1;
  waitpid(child, NULL, 0);
  printf("peek %ld, ", ptrace(PTRACE_PEEKDATA, child, &word, NULL));
  kill(child, SIGKILL);
  printf("continue %ld, ", ptrace(PTRACE_CONT, child, NULL, NULL));
  printf("detach %ld", ptrace(PTRACE_DETACH, child, NULL, NULL));
}
`;

test("CRIU can release a restored thread that the job has already killed", async (t) => {
  const cwd = temporaryDirectory(t);
  await execa("cc", ["-x", "c", "-o", "tracer", "-"], { cwd, input: tracer });
  const mexec = await cachedNativeProgram(join(cwd, "native"));
  assert.equal((await execa("./tracer", { cwd })).stdout, "peek 42, continue -1, detach -1");
  const { stdout } = await execa(mexec, ["--owner-access", "0", "0", "", "./tracer"], { cwd });
  assert.equal(stdout, "peek 42, continue -1, detach 0");
});
