import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { describe, it } from "node:test";
import {
  assertRemote,
  assertStays,
  bash,
  build,
  local,
  nodes,
  ofNode,
  read,
  work,
} from "../support/jobs/mpmake-pair.ts";
import { timeLimit } from "../support/general/time-limit.ts";

describe("a recipe's result on a node", timeLimit(600), () => {
  it("counts if the programs and files are the same", async () => {
    await bash("printf '#include <stdio.h>\\n#include <equal.h>\\n' >a.c");
    await assertRemote("cc -I$(L)/only-node -I$(L)/include -MD -c a.c -o $@");
    await assertRemote("equal-tool | cat $(L)/equal - >$@.tmp && mv $@.tmp $@");
    await assertRemote("t=$$(mktemp -d) && echo x >$$t/x && cp $$t/x $@ && rm -r $$t");
    await assertRemote("equal-tool >$@; true", "PATH=$L/private:$PATH build");
    await assertRemote("echo one >$@; echo two >>$@; sed -i s/one/1/ $@");
    await assertRemote("bash -c 'cat <(echo a) >/dev/stdout; sleep 5 & kill $$!' >$@");
    await assertRemote(
      "cc -DDIRECTORY=$(L)/names -I$(L)/include -c a.c -o $@",
      "sleep 0 | build 7</dev/zero",
    );
  });

  it("is discarded if the node has another program, or lacks one", async () => {
    await assertStays("tool", "$L/bin/tool differs between n002 and this machine", "home");
    await assertStays("home-tool 2>/dev/null | cat", "$L/bin/home-tool differs", "home");
    await assertStays(
      "equal-tool; true",
      "$L/early/equal-tool differs",
      "early",
      "PATH=$L/early:$PATH build",
    );
    await bash('printf \'#!/bin/sh\\nexec "$@"\\n\' >wrapper; echo "#!$L/bin/tool" >script; chmod +x *');
    await assertStays("./wrapper tool", "$L/bin/tool differs", "home");
    await assertStays("./script", "$L/bin/tool differs", "home");
  });

  it("is discarded if a file that it reads or looks for differs", async () => {
    await bash("ln -s $L/data link; echo '#include <site.h>' >a.c");
    await assertStays("cat link", "/link differs", "home");
    await assertStays("cat $(L)/choice", "$L/choice differs", "equal");
    await assertStays("cd $(L) && cat data", "$L/data differs", "home");
    await assertStays("readlink $(L)/current", "$L/current differs", "bin");
    await assertStays("ls $(L)/names", "$L/names/ differs", "only-home");
    await assertStays("cc -E -P a.c", "$L/include/site.h differs", "int home;", "CPATH=$L/include build");
    await bash("printf '#if __has_include(<optional.h>)\\nfound\\n#endif\\n' >b.c");
    await assertStays("cc -I$(L)/include -E -P b.c", "$L/include/optional.h differs", "found");
  });

  it("counts if the user has declared that the difference does not matter", async () => {
    await assertRemote("tool >$@", 'MPMAKE_IGNORE="/nowhere $L/bin/*" build');
    assert.equal(read("out"), "node\n");
  });

  it("is not attempted on a node with other locales, even for MPMAKE_REMOTE", async () => {
    await assertRemote("seq 2 | sort", "LANG=C.UTF-8 build");
    for (const listed of ["", "out"])
      await assertStays(
        "seq 1",
        "needs a locale",
        "1",
        `LOCPATH=$L/names LANG=xx_XX MPMAKE_REMOTE=${listed} build`,
      );
  });

  it("is compared again after the build has changed a local file", async () => {
    const look = "\t@cat $(L)/out/later 2>/dev/null || echo absent\n";
    writeFileSync(join(work, "Makefile"), `all:\n${look}\t@echo present >$(L)/out/later\n${look}`);
    assert.equal((await bash("mpmake --force-remote")).stdout, "absent\npresent");
  });

  it("is not left in a local directory of the node", async () => {
    await bash(
      "ln -s $L/out link; printf '#!/bin/sh\\nmkdir $L/out/c; touch $L/out/c/d\\n' >script; chmod +x script",
    );
    for (const recipe of ["seq 3 >$(L)/out/a", "seq 3 >link/b", "./script"])
      await assertStays(recipe, "writes outside the shared directories", "");
    for (const name of ["a", "b", "c/d"]) assert.ok(existsSync(join(local, "out", name)), name);
    assert.deepEqual(readdirSync(join(ofNode, "out")), []);
  });

  it("is not attempted for a target in a local directory", async () => {
    writeFileSync(join(work, "Makefile"), "$(L)/out/new/target:\n\t@mkdir $(@D); seq 3 >$@\n");
    const { stderr } = await bash("mpmake --force-remote");
    assert.equal(
      stderr,
      `mpmake: warning: ${local}/out is not shared with the nodes; recipes that work there run on this machine`,
    );
    assert.ok(existsSync(join(local, "out/new/target")));
  });

  it("changes no existing file in place", async () => {
    const reason = "changes a file in a way that cannot be repeated";
    await bash("echo a >file; echo b >other; echo c >old");
    await assertStays("sed -i s/a/aa/ file; cat file", reason, "aa");
    await assertStays("sed s/a/aa/ file >t && cp t file; cat file", reason, "aaa");
    await assertStays("echo more >>file; cat file", reason, "aaa\nmore");
    await assertStays("touch new; mv other moved; rm old; cat moved", reason, "b");
    await assertStays("mkdir directory", "creates a directory", "");
    assert.deepEqual(readdirSync(work).toSorted(), ["Makefile", "directory", "file", "moved", "new", "t"]);
  });

  it("keeps the mode of a file that a discarded attempt has overwritten", async () => {
    await bash("install -m 750 /dev/null out");
    await assertStays("tool >$@; stat -c %a $@; cat $@", "differs", "750\nhome");
  });

  it("leaves the target and all other files as they were if it is discarded", async () => {
    const list = "ls -I Makefile; stat -c '%N %a %h %y' file link out; cksum file out";
    await bash("seq 3000 >out; printf 'a\\0b' | tee file >>out; ln -s file link");
    const original = (await bash(list)).stdout;
    const own = ["seq 2 >$@", "rm $@", "touch $@", "chmod 400 $@", "echo x 1<>$@", "sed -i 1d $@"];
    const foreign = ["seq 2 >file", "chmod 400 file", "rm link", "perl -e 'open F, q(file); chmod 0400, *F'"];
    for (const change of [...own, ...foreign]) {
      const reason = own.includes(change) ? "only-home differs" : "cannot be repeated";
      await assertStays(`test -e $(L)/names/only-home || ${change}`, reason, "");
      assert.equal((await bash(list)).stdout, original, change);
    }
  });

  it("counts if the line updates its existing target", async () => {
    await bash("echo old >out");
    for (const recipe of ["seq 2 && touch $@", "printf n 1<>$@", "sed -i s/ld/ew/ $@"])
      await assertRemote(recipe);
    assert.equal(read("out"), "new\n");
    await assertRemote("", "touch x.gz; build --eval 'x.gz: ; @seq 2 >x && gzip -f x' x.gz");
    await assertStays("seq 1 >$@; cat alias", "cannot be repeated", "1", "ln out alias; build");
  });

  it("counts if the line writes its compiler's outputs, also in a rebuild", async () => {
    await bash("echo 'int a;' >a.c; mkdir .deps .libs");
    const recipes = [
      "cc -Wp,-MMD,.a.o.d -c -o a.o a.c; objcopy a.o; cat .a.o.d >.a.o.cmd; echo >>.a.o.cmd; rm -f .a.o.d",
      "rm -f a.lo; cc -MD -MF .deps/a.Tpo -c a.c -o .libs/a.o; echo >a.loT; mv a.loT a.lo; mv .deps/a.Tpo .deps/a.Plo",
      "cc --coverage -c a.c; echo $$$$ >m.mod0; cmp -s m.mod0 m.mod; rm -f m.mod; mv m.mod0 m.mod",
    ];
    for (const recipe of [...recipes, ...recipes]) await assertRemote(recipe);
    for (const name of ["a.db", "common.o"])
      await assertStays(`cc -c a.c; echo >${name}`, "cannot be repeated", "");
    await assertStays("", "cannot be repeated", "", "build --eval 'a.o: ; @cc -c a.c; touch $@.db' a.o");
  });

  it("counts if the line appends to Kbuild's command file, which is restored otherwise", async () => {
    const append = (recipe: string, start = "") =>
      `mkdir -p d; echo first >d/.a.o.cmd; ${start} build --eval 'd/a.o: ; @if true; then ${recipe}; fi' d/a.o; cat d/.a.o.cmd`;
    await assertRemote("", append("equal-tool >>d/.a.o.cmd"));
    assert.equal(read("d/.a.o.cmd"), "first\nequal\n");
    await assertStays("", "tool differs", "first\nhome", append("tool >>d/.a.o.cmd"));
    await assertStays("", "cannot be repeated", "first", append("seq 1 >>.a.o.cmd", "touch .a.o.cmd;"));
    await assertStays("", "cannot be repeated", "first\n1", append("seq 1 >>d/.a.o.cmd", "ln d/.a.o.cmd b;"));
  });

  it("counts if a line that compiles nothing writes Kbuild's command file", async () => {
    const write = (recipe: string) =>
      `mkdir -p d; build -B --eval 'd/a.mod: ; @${recipe}' d/a.mod; cat d/.a.mod.cmd`;
    for (const last of [1, 2]) await assertRemote("", write(`seq ${last} >d/.a.mod.cmd; seq 1 >$@`));
    assert.equal(read("d/.a.mod.cmd"), "1\n2\n");
    const onlyOnNode = "test -e $L/names/only-home || seq 3 >d/.a.mod.cmd";
    await assertStays("", "only-home differs", "1\n2", write(onlyOnNode));
    await assertStays("", "cannot be repeated", "1\n2", write("seq 1 >d/.b.mod.cmd"));
  });

  it("counts if libtool compiles and links, and leaves nothing of a discarded link", async () => {
    writeFileSync(
      join(work, "Makefile"),
      `%.lo: %.c ; libtool --tag=CC --mode=compile cc -c -o $@ $<
liba.la: a.lo ; libtool --tag=CC --mode=link cc -o $@ $< -rpath /usr/lib -export-symbols-regex a $(MORE)
main: main.lo liba.la ; libtool --tag=CC --mode=link cc -o $@ $^
`,
    );
    await bash("echo 'int a = 7;' >a.c; echo 'extern int a; int main(void) { return a != 7; }' >main.c");
    const sums = "./main && find . -type f -o -type l | sort | xargs cksum";
    const first = await bash(`mpmake -s --force-remote --summary main >/dev/null && ${sums}`);
    assert.match(first.stderr, /^mpmake: 0 recipes here, 4 on other nodes.*$/);
    assert.equal((await bash(`make -sB main >/dev/null && ${sums}`)).stdout, first.stdout);
    // Only the node's run of this line links.
    const discarded = `libtool() { test -e $L/names/only-home || command libtool "$@"; }; export -f libtool
      mpmake -s --force-remote --summary -W a.lo liba.la SHELL=/bin/bash MORE='-version-info 2' >/dev/null`;
    const second = await bash(`${discarded} && ${sums}`);
    assert.match(second.stderr, /only-home differs/);
    assert.equal(second.stdout, first.stdout);
  });

  it("may use temporary files in a shared directory only if their names are random", async () => {
    await assertRemote("t=$$(mktemp -d -p .) && mkdir $$t/d && seq 2 >$$t/d/x && mv $$t/d/x $@ && rm -r $$t");
    const compile = "libtool --tag=CC --mode=compile cc -c a.c -o $$t/a.lo >$@";
    await assertRemote(`t=$$(mktemp -d -p .) && ${compile} && rm -r $$t`, "touch a.c; build");
    await assertStays("mktemp left.XXXXXX >/dev/null; ls left.* | wc -l", "cannot be repeated", "1");
    await assertStays("mkdir -m 700 lock && rmdir lock && echo had", "cannot be repeated", "had");
    await assertStays("set -C; until true >lock; do :; done; rm lock", "cannot be repeated", "");
    await assertStays("mkdir $(L)/out/lock && rmdir $(L)/out/lock", "writes outside", "");
    const numbered = "perl -e '$$n++ until mkdir qq(run$$n); print qq(run$$n); rmdir qq(run$$n)'";
    await assertStays(numbered, "cannot be repeated", "run");
    const claims = "perl -e 'for (q(a)..q(q)) { mkdir $$_ x 4 or next; print; rmdir $$_ x 4 }'";
    await assertStays(claims, "cannot be repeated", "abcdefghijklmnopq");
  });

  it("does not take away what another process has added to its new file or directory", async () => {
    writeFileSync(
      join(work, "store.py"),
      `import sqlite3, sys
db = sqlite3.connect("results.db", timeout=100, isolation_level=None)
db.execute("create table if not exists results(name)")
db.execute("insert into results values(?)", sys.argv[1:])
print(*sorted(name for name, in db.execute("select * from results")))`,
    );
    const cases = [
      [
        "python3 store.py a >/dev/null",
        "-s results.db",
        "python3 store.py b >/dev/null",
        "python3 store.py c",
        "a b c",
      ],
      ["test -e index || echo a >index", "-s index", "echo b >>index", "cat index", "a\nb"],
      ["perl -e 'mkdir q(d)'", "-d d", "chmod 701 d", "stat -c %a d", "701"],
    ] as const;
    for (const [create, created, adopt, show, expected] of cases) {
      const { stdout } = await build(
        `${create}; until test -e go; do sleep 0.05; done; echo >>log`,
        `build & until test ${created}; do sleep 0.05; done; ${adopt}; touch go; wait $! && rm go && ${show}`,
      );
      assert.equal(stdout, expected, create);
    }
  });

  it("does not restore a target that the line has only opened to lock it", async () => {
    const script =
      "open F, q(+<out); open G, q(>opened); select undef, undef, undef, 0.05 until -e q(go); flock F, 2";
    const other = "until test -e opened; do sleep 0.05; done; echo b >>out; touch go";
    await build(`perl -e '${script}'`, `echo a >out; MPMAKE_IGNORE='*/opened' build & ${other}; wait $!`);
    assert.equal(read("out"), "a\nb\n");
  });

  it("fails the line if it cannot be undone", async () => {
    writeFileSync(join(work, "Makefile"), "out:\n\t@seq 2 >$@; while test -w .; do sleep 0.05; done; tool\n");
    const { exitCode, stdout, stderr } = await bash(
      "mpmake --force-remote & until test -s out; do sleep 0.05; done; chmod a-w .; wait $!",
    );
    assert.deepEqual([exitCode, stdout], [2, ""]);
    assert.match(stderr, /cannot remove \S+\/out after a discarded attempt on a node: Permission denied/);
  });

  it("loses no large file or object without an error", async () => {
    const fallback = "test -e $(L)/names/only-home || seq 2 >";
    await bash("truncate -s 2M large out");
    await assertStays(`${fallback}large; wc -c <large`, "cannot be repeated", "2097152");
    await assertRemote("seq 2 >$@");
    writeFileSync(join(work, "Makefile"), "out.o:\n\t@test -e $(L)/names/only-home || cc -c out.c\n");
    const { exitCode, stderr } = await bash("touch out.c out.o; mpmake -B --force-remote");
    assert.equal(exitCode, 2);
    assert.match(stderr, /a discarded attempt on a node overwrote out/);
  });

  it("restores a large target that the line removes after an error", async () => {
    const { stdout: sum } = await bash("touch a.c; seq 400000 | tee out | cksum");
    for (const start of ["", "cc -c a.c; "])
      await assertStays(`${start}home-tool >&2 || { rm $@; exit 1; }; cksum <$@`, "home-tool differs", sum);
    await assertRemote("seq 2 && touch $@");
    await assertStays(
      "home-tool >&2 || rm $@; wc -c <$@",
      "too large",
      "1073741824",
      "truncate -s 1G out; build",
    );
  });

  it("does not count if a pipeline or the shell hides a lack of temporary space", async () => {
    const reason = "lack of temporary space";
    await assertStays("seq 9000 | TMPDIR=$(L)/small tac | wc -l", reason, "9000");
    await assertStays("cd $(L)/read-only; echo x >t; cat t; rm -f t", reason, "x");
    await assertRemote("seq 9 | TMPDIR=$(L)/small tac | grep x; true");
  });

  it("may wait for other recipes that have returned to a single local CPU", async () => {
    const meet =
      "touch $@.ready; until ls a.ready b.ready c.ready d.ready >/dev/null 2>&1; do sleep 0.1; done";
    writeFileSync(join(work, "Makefile"), `all: a b c d\na b c d:\n\t@${meet}\n`);
    assert.equal((await bash("mpmake -j4")).exitCode, 0);
  });

  it("leaves no directory that would change the repeated line", async () => {
    await assertStays("test -d a || { mkdir -p a && tool >a/f; }; cat a/f", "cannot be repeated", "home");
    await assertStays("perl -e 'mkdir q(b) or die' && tool", "cannot be repeated", "home");
    await assertRemote("mkdir -p a && seq 2 >$@");
    writeFileSync(join(work, "Makefile"), "run/out:\n\t@cp -r a run && cat run/f >$@ && echo >>log\n");
    assert.equal((await bash("mpmake --force-remote && ls run")).stdout, "f\nout");
  });

  it("appends to no file twice", async () => {
    const reason = "cannot be repeated";
    await bash("echo 'int a;' >a.c; echo a >file; mkdir userdb; echo 'echo x >>\"$1\"' >append");
    await assertStays("cc -c a.c && echo a.o >>objects; tool; cat objects", reason, "home\na.o");
    await assertStays("grep -c a a.c; sh append log; tool; cat log", reason, "1\nhome\nx");
    await assertStays("ln file alias && echo b >>alias; tool; cat file", reason, "home\na\nb");
    await assertStays("echo x >>userdb/log; tool; cat userdb/log", reason, "home\nx");
    await assertStays("cc -c a.c && sh append report; tool; cat report", reason, "home\nx");
    await assertRemote("sh append cache/stats; true", "mkdir cache; CCACHE_DIR=$PWD/cache build");
  });

  it("does not come back from ccache", async () => {
    await bash(`printf '#!/bin/sh\\nexec cc -Wa,--defsym,$(tool)=1 "$@"\\n' >wrapper; chmod +x wrapper
      echo 'int a;' >a.c; touch -d 2020-01-01 a.c; echo 'ccache ./wrapper -c a.c -o out' >compile`);
    const show = "nm -j out | grep -vx a";
    for (const [name, cache] of Object.entries({ shared: "$PWD/cache", local: "$L/out/cache" }))
      for (const [at, recipe] of ["ccache ./wrapper -c a.c -o $@", "sh compile"].entries())
        for (const round of [1, 2]) {
          const { stdout } = await build(recipe, `HOME=$PWD CCACHE_DIR=${cache}${at} build; ${show}`);
          assert.equal(stdout, "home", `${recipe} with a ${name} cache, in build ${round}`);
        }
    const earlier = `export HOME=$PWD CCACHE_DIR=$L/out/earlier; MPMAKE_REMOTE=out build; build; ${show}`;
    assert.equal((await build("sh compile", earlier)).stdout, "home");
    const interrupted = `export HOME=$PWD CCACHE_DIR=$PWD/third MPMAKE_IGNORE='*/compiled'
      mpmake -B --force-remote & until test -e compiled; do sleep 0.05; done; kill $!; wait $!; sh compile; ${show}`;
    assert.equal((await build("sh compile; touch compiled; sleep 100", interrupted)).stdout, "home");
  });

  it("depends on ccache's settings, and leaves them to the home node", async () => {
    const configure = "export HOME=$PWD; ccache -o base_dir=$PWD; build";
    await bash("echo 'char *a = __FILE__;' >a.c");
    const compile = "ccache cc -c $$PWD/a.c -o $@; strings -n 3 -d $@ | grep a.c";
    await assertStays(compile, "ccache.conf differs", "a.c", `export CCACHE_DIR=$L/out/set; ${configure}`);
    await build("ccache -M 1G; tool", `export CCACHE_DIR=$PWD/cache; ${configure}`);
    assert.equal(read("cache/ccache.conf"), `base_dir = ${work}\nmax_size = 1G\n`);
  });

  it("reaches other compilations through ccache only when it counts", async () => {
    await bash(`printf '#!/bin/sh\\nexec cc -Wa,--defsym,$($TOOL)=1 "$@"\\n' >wrapper; chmod +x wrapper
      echo 'int a;' >a.c; touch -d 2020-01-01 a.c; echo 'ccache ./wrapper -c a.c -o $1' >compile`);
    const meanwhile = `export TOOL=tool HOME=$PWD CCACHE_DIR=$PWD/cache MPMAKE_IGNORE='*/compiled'
      build & until test -e compiled; do sleep 0.05; done; sh compile other; touch go; wait $!; nm -j other`;
    const waits = "sh compile $@; touch compiled; until test -e go; do sleep 0.05; done";
    assert.equal((await build(waits, meanwhile)).stdout, "a\nhome");
    const hits = "ccache --print-stats | grep -E '^(direct|preprocessed)_cache_hit' | cut -f 2";
    // The twelfth counter is the number of files. ccache moves the entries of such a large cache one level down.
    const large =
      "for d in cache/{{0..9},{a..f}}; do mkdir -p $d; echo 0 0 0 0 0 0 0 0 0 0 0 99999 >$d/stats; done";
    for (const start of ["", large, `${large}; export CCACHE_HARDLINK=1`]) {
      const twice = `rm -r cache out; export TOOL=equal-tool HOME=$PWD CCACHE_DIR=$PWD/cache\n${start}\nbuild; sh compile other; ${hits}`;
      const { stdout, stderr } = await build("sh compile $@; cksum $@ >/dev/null", twice);
      assert.match(stderr, /1 on other nodes/);
      // ccache 4.7 moves a hard link to the wrong directory, so it misses even without mpmake.
      if (!start.includes("HARDLINK")) assert.equal(stdout, "1\n0", start);
    }
  });

  it("counts if a symbolic link leads to ccache's directory", async () => {
    await bash("touch a.c; mkdir large; ln -s large .ccache");
    await assertRemote("ccache cc -c a.c -o $@", "HOME=$PWD build");
  });

  it("is not awaited once the line has used a file that differs", async () => {
    const waits = "seq 2 >>$@; until test -e $(L)/names/only-home; do sleep 0.1; done; cat $@";
    await assertStays(waits, "only-home differs", "1\n2");
  });

  it("takes no lock on a node", async () => {
    await assertStays("flock . echo locked", "uses a device, service", "locked");
    await assertStays("ls lock; flock lock true", "cannot be repeated", "");
    const lockf = `python3 -c 'import fcntl; fcntl.lockf(open("lock"), fcntl.LOCK_SH)'`;
    await assertStays(lockf, "uses a device, service", "");
  });

  it("does not count if the line hides a failure that the node has caused", async () => {
    const temporary = "t=$$(mktemp) && echo x >$$t; cat $$t; rm -f $$t";
    await assertStays(temporary, "failed on a node", "x", "TMPDIR=$L/tmp build </dev/null");
    await assertStays(temporary, "differs", "x", "mkdir $L/out/new-tmp; TMPDIR=$L/out/new-tmp build");
    const kill =
      "MPMAKE_IGNORE='*/pid' build & until test -s pid; do sleep 0.05; done; touch again; kill -9 $(cat pid); wait $!";
    await assertStays(
      "sh -c 'test -e again || { echo $$$$ >pid; exec sleep 100; }; echo whole' | cat",
      "failed on a node",
      "whole",
      kill,
    );
  });

  it("does not count if a program starts a thread that cannot be traced, as LeakSanitizer does", async () => {
    writeFileSync(
      join(work, "a.c"),
      `#define _GNU_SOURCE
      #include <sched.h>
      #include <sys/wait.h>
      #include <unistd.h>
      static char stack[65536];
      static int look(void *path) { return access(path, F_OK) != 0; }
      int main(void) {
        int status = 1;
        waitpid(clone(look, stack + sizeof stack, CLONE_UNTRACED | SIGCHLD, "."), &status, 0);
        return status != 0;
      }`,
    );
    await assertStays("./a.out && echo PASS || echo FAIL", "cannot be traced", "PASS", "cc a.c; build");
  });

  it("does not count if the node's kernel does not show the arguments of system calls", async () => {
    writeFileSync(
      join(work, "a.c"),
      `#include <errno.h>
      #include <linux/filter.h>
      #include <linux/seccomp.h>
      #include <stddef.h>
      #include <sys/prctl.h>
      #include <sys/ptrace.h>
      #include <sys/syscall.h>
      #include <unistd.h>
      #define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
      #define IF(value, yes, no) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, yes, no)
      enum { GET_REGISTERS = 12 };
      int main(int argc, char **argv) {
        struct sock_filter rules[] = {
          LOAD(nr), IF(SYS_ptrace, 0, 4), LOAD(args[0]), IF(GET_REGISTERS, 1, 0), IF(PTRACE_GETREGSET, 0, 1),
          BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EIO), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
        prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){7, rules});
        argv[0] = "${nodes.place}/native/mpmake/sh";
        return execv(argv[0], argv);
      }`,
    );
    await assertStays(
      "cat $$L/data",
      "could not check",
      "home",
      "cc a.c; MPMAKE_NODE_SHELL=$PWD/a.out build",
    );
  });

  it("does not depend on the node's processor", async () => {
    await bash(
      "echo 'int a;' >a.c; echo -O2 -march=native >flags; printf '#!/bin/sh\\nexec cc -mtune=native \"$@\"\\n' >cc; chmod +x cc",
    );
    for (const recipe of ["cc -march=native -c a.c", "cc @flags -c a.c", "./cc -c a.c"])
      await assertStays(recipe, "depends on this machine's processor", "");
    await assertStays("grep -c nothing /proc/cpuinfo; true", "/proc/cpuinfo", "0");
  });

  it("does not miss make's input or other descriptors", async () => {
    const reason = "uses make's input or another inherited descriptor";
    await assertStays("cat", reason, "typed", "echo typed | build");
    await assertStays("cat /dev/stdin", reason, "typed", "echo typed | build");
    await assertStays("echo line >&5; true", reason, "line", "build 5>&1");
    await assertStays("cat $(F); true", reason, "piped", "build F=<(echo piped)");
  });

  it("does not miss the services and processes of the home node", async () => {
    const reason = "uses a device, service, process or privilege";
    const socket = join(work, "socket");
    const server = createServer((peer) => peer.end("served\n")).listen({ path: socket, writableAll: true });
    const client = `perl -MIO::Socket::UNIX -e 'print readline(IO::Socket::UNIX->new("socket"))'`;
    await assertStays(client, reason, "served").finally(() => server.close());
    await assertStays("kill -0 $(P) && echo alive", reason, "alive", "build P=$$");
    await assertStays("exec 3<>fifo", reason, "", "mkfifo fifo; build");
    await assertStays("su --version >/dev/null", reason, "");
    await assertStays("sleep 20 >/dev/null 2>&1 &", "leaves a process running", "");
  });

  it("is repeated at home if it fails only on the node, which is named", async () => {
    await bash("echo 'int a;' >a.c");
    const { stderr } = await build("cc -c a.c -o $@", "TMPDIR=$L/tmp build");
    assert.match(
      stderr,
      /^mpmake: warning: the recipe for out failed on n002, but succeeded on this machine\n/,
    );
    assert.doesNotMatch(stderr, /No space/);
    const log = /^mpmake: its output on n002 is in (.+)$/m.exec(stderr)?.[1] ?? assert.fail(stderr);
    assert.match(readFileSync(log, "utf8"), /No space/);
    assert.ok(existsSync(join(work, "out")));
    await assertStays("seq 9000 | TMPDIR=$(L)/small tac >$@.tmp && mv $@.tmp $@", "its output on n002", "");
  });

  it("is not attempted for ever on a node that keeps differing", async () => {
    writeFileSync(join(work, "Makefile"), "all: $(shell seq 20)\n%:\n\t@sleep 0.1; tool >$@\nMakefile: ;\n");
    const { stderr } = await bash("mpmake --summary");
    for (let target = 1; target <= 20; target += 1) assert.equal(read(`${target}`), "home\n");
    assert.equal(stderr.match(/warning/g)?.length, 1, stderr);
    // The three remote slots are taken before the first failure is known, and once more before the second. Four retries follow.
    assert.ok(Number(/on nodes in (\d+) attempt/.exec(stderr)?.[1]) <= 10, stderr);
  });
});

describe("the caller's settings", timeLimit(120), () => {
  it("may ignore SIGCHLD", async () => {
    await assertRemote(
      "seq 2",
      "perl -e '$SIG{CHLD} = q(IGNORE); exec @ARGV' mpmake --force-remote --summary",
    );
  });

  it("may limit the size of files", async () => {
    const { stdout, stderr } = await build("seq 1", "ulimit -f 100; mpmake");
    assert.equal(stdout, "1");
    assert.match(stderr, /ulimit -f/);
  });

  it("may give a long option a value that looks like options", async () => {
    await assertRemote("seq 2", "build --eval '-include project.mk'");
  });
});

describe("a build outside the shared directories", timeLimit(120), () => {
  it("runs one recipe for each local CPU, and counts none as remote", async () => {
    const alone = "mkdir lock && sleep 0.1 && rmdir lock";
    writeFileSync(join(work, "Makefile"), `all: a b c d\na b c d:\n\t@${alone}\n`);
    const { stderr, exitCode } = await bash(
      "mkdir $L/out/build; cp Makefile $L/out/build; mpmake -s --summary -C $L/out/build",
    );
    assert.equal(exitCode, 0, stderr);
    assert.match(
      stderr,
      /^mpmake: warning: \S+\/build is not shared[^\n]*\nmpmake: 4 recipes here, 0 on other nodes/,
    );
    assert.match(stderr, /4 here: the directory is not shared with the nodes/);
  });
});
