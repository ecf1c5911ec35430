import { createHash } from "node:crypto";
import { existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { type BootLab, eventually } from "./boot-lab.ts";
import { layCompiler } from "../images/compiler-tree.ts";

/** The busybox image has no other program that drops root's privileges. Records the start time by the node's clock. */
const asBuilder = `require("node:fs").writeFileSync("/shared/started", String(Date.now()));
process.setgroups([]);
process.setgid(2001);
process.setuid(2001);
process.execve("/bin/sh", ["sh", "-c", process.argv[2]], process.env);
`;

/** Writes the script with which `node /shared/as-builder.cjs COMMAND` runs a command as an ordinary user. */
export function installAsBuilder(shared: string): void {
  writeFileSync(join(shared, "as-builder.cjs"), asBuilder);
}

const digestOf = (file: string): string => createHash("sha256").update(readFileSync(file)).digest("hex");

/** A build with mpmake of the C files in `/shared/tree` of a lab. */
export function labBuild({
  on,
  paths,
}: Pick<BootLab, "paths"> & { on: (node: string, script: string) => Promise<unknown> }) {
  const tree = join(paths.shared, "tree");
  const log = (): string => readFileSync(join(tree, "log"), "utf8");
  return {
    tree,
    log,
    /** Adds the compiler and a Makefile to the sources. */
    async prepare(): Promise<void> {
      layCompiler(join(paths.shared, "tools"), "/shared/tools");
      writeMakefile(tree);
      await execa("chmod", ["-R", "a+rwX", tree]);
      installAsBuilder(paths.shared);
    },
    /** Returns the digest of the program that the same compiler builds on this machine alone. */
    async expectedDigest(): Promise<string> {
      const local = `${tree}.here`;
      await execa("cp", ["-r", tree, local]);
      await execa("make", ["-j2", "-C", local, `CC=${join(paths.shared, "tools/bin/cc-here")}`]);
      return digestOf(join(local, "prog"));
    },
    async start(node: string): Promise<void> {
      const make = "PATH=/shared/tools/bin:$PATH mpmake -C /shared/tree CC=/shared/tools/bin/cc";
      const script = `${make} >/shared/tree/log 2>&1; echo $? >/shared/tree/status`;
      await on(node, `cd /shared && (node /shared/as-builder.cjs '${script}' >/dev/null 2>&1 &)`);
    },
    /** Waits for mpmake's exit status. Reads a file, as SSH handshakes would take half of the node's CPU. */
    exitStatus(seconds: number): Promise<string> {
      const file = join(tree, "status");
      const read = async (): Promise<string | undefined> =>
        (existsSync(file) && readFileSync(file, "utf8").trim()) || undefined;
      return eventually("the build ends", seconds, read, async () => log());
    },
    digest: (): string => digestOf(join(tree, "prog")),
    /** Returns the names of the nodes that compiled at least one file. */
    compiledOn: (): Set<string> =>
      new Set(globSync(join(tree, "*.o.host")).map((file) => readFileSync(file, "utf8").trim())),
  };
}

function writeMakefile(tree: string): void {
  const objects = globSync("*.c", { cwd: tree })
    .toSorted()
    .map((name) => name.replace(/c$/, "o"))
    .join(" ");
  writeFileSync(
    join(tree, "Makefile"),
    `export MPMAKE_IGNORE += *.host\nprog: ${objects}\n\t$(CC) -o $@ ${objects} -lm\n%.o: %.c\n\t$(CC) -O2 -c -o $@ $< && hostname >$@.host\n`,
  );
}

/** Writes a C program. A file of 40 functions takes some seconds to compile on an emulated machine. */
export function writeProgram(tree: string, files: number, functions: number): void {
  mkdirSync(tree);
  const range = (count: number): number[] => Array.from({ length: count }, (_, index) => index);
  for (const file of range(files)) {
    const body = range(functions).map((each) =>
      [
        `static unsigned g${each}(unsigned a, unsigned b) {`,
        "  for (unsigned i = 0; i < b; i++) {",
        `    a = a * ${2 * each + 3}u + (b ^ (i << ${each % 7}));`,
        `    switch (a % 5) { case 0: a ^= ${file}u; break; case 1: a += i; break; case 3: a -= b; break; default: a = a >> 1 | a << 31; }`,
        "  }",
        "  return a;",
        "}",
      ].join("\n"),
    );
    const sum = range(functions)
      .map((each) => `g${each}(a, ${each}u)`)
      .join(" ^ ");
    writeFileSync(
      join(tree, `f${file}.c`),
      `${body.join("\n")}\nunsigned f${file}(unsigned a) { return ${sum}; }\n`,
    );
  }
  const declared = range(files).map((file) => `unsigned f${file}(unsigned);\n`);
  const calls = range(files).map((file) => `a = f${file}(a);`);
  writeFileSync(
    join(tree, "main.c"),
    `#include <stdio.h>\n${declared.join("")}int main(void) { unsigned a = 1; ${calls.join(" ")} printf("%u\\n", a); return 0; }\n`,
  );
}
