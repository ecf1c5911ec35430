import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";

/** A small project for `mpmake --run`. Its commands are shell scripts that run in its directory, and name the launcher as the manual does. */
export type ToolProject = {
  files: Readonly<Record<string, string>>;
  configure: string;
  /** The command that follows `mpmake --run`. */
  build: string;
  /** The variables that every build needs. */
  variables: string;
  /** The program prints 42, and 44 after the edit. */
  program: string;
  edit: string;
  /** The source files that the first build compiles, and those that the edit affects. */
  sources: readonly string[];
  affected: readonly string[];
};

/** The Debian packages that the projects need. */
export const toolPackages = ["cargo", "cmake", "gcc", "libc6-dev", "meson", "ninja-build", "rustc"];

const parts = ["part0", "part1", "part2", "part3"];
const cSources = ["main.c", ...parts.map((part) => `${part}.c`)];

/** Returns a compiler that records its machine and source file. It takes long enough for the next step to find the local CPU busy. */
const recording = (compiler: string): string => `#!/bin/sh
for word; do
  case $word in
    part?.c | */part?.c | */main.c | *.rs)
      echo "$word $(uname -n)-$(readlink /proc/self/ns/net)" >"$(mktemp "\${0%/*}/seen/XXXXXXXX")"
      sleep 0.3 ;;
  esac
done
exec ${compiler} "$@"
`;

/** A line on a node could otherwise not write its record. */
const mayRecord = "MPMAKE_IGNORE='*/bin/seen/*'";

const cProject = {
  files: {
    "bin/record-cc": recording("cc"),
    "value.h": "#define VALUE 20\n",
    ...Object.fromEntries(
      parts.map((part, index) => [
        `${part}.c`,
        index < 2
          ? `#include "value.h"\nint ${part}(void) { return VALUE; }\n`
          : `int ${part}(void) { return 1; }\n`,
      ]),
    ),
    "main.c": `#include <stdio.h>
${parts.map((part) => `int ${part}(void);`).join("\n")}
int main(void) { return printf("%d\\n", ${parts.map((part) => `${part}()`).join(" + ")}) < 0; }
`,
  },
  variables: mayRecord,
  program: "build/program",
  edit: "echo '#define VALUE 21' >value.h",
  sources: cSources,
  affected: ["part0.c", "part1.c"],
};

const cmakeFiles = {
  ...cProject.files,
  "CMakeLists.txt": `cmake_minimum_required(VERSION 3.18)
project(program C)
add_library(parts STATIC ${cSources.slice(1).join(" ")})
add_executable(program main.c)
target_link_libraries(program parts)
`,
};

const cmakeWith = (generator: string): ToolProject => ({
  ...cProject,
  files: cmakeFiles,
  configure: `CC=$PWD/bin/record-cc cmake -G '${generator}' -B build -DCMAKE_C_COMPILER_LAUNCHER=mpcc`,
  build: "cmake --build build",
});

const manifest = (name: string, rest: string): string =>
  `[package]\nname = "${name}"\nversion = "1.0.0"\nedition = "2021"\n${rest}\n`;
const dependencies = (names: readonly string[], base: string): string =>
  `[dependencies]\n${names.map((name) => `${name} = { path = "${base}${name}" }`).join("\n")}`;
const library = (name: string, source: string, rest = ""): Record<string, string> => ({
  [`${name}/Cargo.toml`]: manifest(name, `[lib]\npath = "${name}.rs"\n${rest}`),
  [`${name}/${name}.rs`]: `${source}\n`,
});

/** cargo starts part1 as soon as rustc reports the metadata of part0. The project also has a procedural macro and a build script. */
const cargo: ToolProject = {
  files: {
    "bin/record-rustc": recording("rustc"),
    "Cargo.toml": manifest("program", dependencies([...parts, "one"], "")),
    "build.rs": `fn main() { println!("cargo:rerun-if-changed=build.rs\\ncargo:rustc-env=END=!"); }\n`,
    "src/main.rs": `fn main() { assert_eq!(env!("END"), "!"); println!("{}", ${parts.map((part) => `${part}::value()`).join(" + ")}); }\n`,
    ...library("part0", "pub fn value() -> u32 { 20 }"),
    ...library("part1", "pub fn value() -> u32 { part0::value() }", dependencies(["part0"], "../")),
    ...library("part2", "pub fn value() -> u32 { one::one!() }", dependencies(["one"], "../")),
    ...library("part3", "pub fn value() -> u32 { 1 }"),
    ...library(
      "one",
      `use proc_macro::TokenStream;\n#[proc_macro]\npub fn one(_: TokenStream) -> TokenStream { "1".parse().unwrap() }`,
      "proc-macro = true",
    ),
  },
  configure: "true",
  build: "cargo build --offline --release",
  variables: `${mayRecord} RUSTC_WRAPPER=mpcc RUSTC=$PWD/bin/record-rustc CARGO_HOME=$PWD/cargo-home`,
  program: "target/release/program",
  edit: "sed -i s/20/21/ part0/part0.rs",
  sources: ["build.rs", "main.rs", "one.rs", ...parts.map((part) => `${part}.rs`)],
  affected: ["main.rs", "part0.rs", "part1.rs"],
};

export const toolProjects = {
  cmake: cmakeWith("Ninja"),
  cmakeWithMake: cmakeWith("Unix Makefiles"),
  meson: {
    ...cProject,
    files: {
      ...cProject.files,
      "meson.build": `project('program', 'c')\nexecutable('program', ${cSources.map((name) => `'${name}'`).join(", ")})\n`,
    },
    configure: `CC="mpcc $PWD/bin/record-cc" meson setup build`,
    build: "meson compile -C build",
  },
  cargo,
} satisfies Record<string, ToolProject>;

export function writeToolProject(directory: string, { files }: Pick<ToolProject, "files">): void {
  mkdirSync(join(directory, "bin/seen"), { recursive: true });
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content, { mode: name.startsWith("bin/") ? 0o755 : 0o644 });
  }
}

/** Returns the source files that were compiled since the last call, and on how many machines. */
export function takeCompilations(directory: string): { sources: string[]; machines: number } {
  const seen = join(directory, "bin/seen");
  const records = readdirSync(seen).map((name) => {
    const [source = "", machine] = readFileSync(join(seen, name), "utf8").split(" ");
    rmSync(join(seen, name));
    return { source: basename(source), machine };
  });
  return {
    sources: records.map(({ source }) => source).toSorted(),
    machines: new Set(records.map(({ machine }) => machine)).size,
  };
}
