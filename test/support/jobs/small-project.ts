import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** Each file has its own text and includes a header that a recipe makes. */
const sourceOf = (index: number): string =>
  `#include "generated.h"\n#include <stdio.h>\nint part${index}(void) { printf("part ${index} of %d\\n", PARTS); return ${index} % 2; }\n`;

/**
 * A C program of `parts` files with all that makes of real projects do: a generated header, an archive, a make of a subdirectory, a line
 * with +, $(shell …) in a recipe, and the program run at the end. `CC` is `./cc` unless told otherwise.
 */
export function writeSmallProject(directory: string, parts: number): void {
  mkdirSync(join(directory, "sub"), { recursive: true });
  const indexes = Array.from({ length: parts }, (_, index) => index);
  for (const index of indexes) writeFileSync(join(directory, `part${index}.c`), sourceOf(index));
  const calls = indexes.map((index) => `part${index}()`);
  const declared = indexes.map((index) => `int part${index}(void);`).join(" ");
  writeFileSync(
    join(directory, "main.c"),
    `${declared}\nint sub(void);\nint main(void) { return (${calls.join(" + ")} + sub()) != ${Math.floor(parts / 2) + 7}; }\n`,
  );
  writeFileSync(join(directory, "sub/sub.c"), "int sub(void) { return 7; }\n");
  writeFileSync(join(directory, "sub/Makefile"), `sub.o: sub.c\n\t$(CC) -c -o $@ $<\n`);
  writeFileSync(
    join(directory, "Makefile"),
    `CC := $(CURDIR)/cc
export CC
parts := ${indexes.map((index) => `part${index}.o`).join(" ")}
all: output home.txt
output: program
	./program > $@
program: main.o parts.a sub/sub.o
	$(CC) -o $@ $^
parts.a: $(parts)
	rm -f $@; ar cr $@ $^
%.o: %.c generated.h
	$(CC) -O1 -g -c -o $@ $<
generated.h:
	awk 'BEGIN { print "#define PARTS ${parts}" }' > $@
sub/sub.o: FORCE
	$(MAKE) -C sub sub.o
home.txt: FORCE
	+readlink /proc/self/ns/net | cmp -s - home
	awk 'BEGIN { print "$(shell readlink /proc/self/ns/net)" }' | cmp -s - home
	echo $(words $(parts)) > $@
clean:
	rm -f *.o *.a sub/*.o generated.h program output home.txt
FORCE:
.PHONY: all clean FORCE
`,
  );
}

/** Digests of all files below, by their names. Links are not followed: a kernel's build has one to the source that it lies in. */
export function digestsBelow(
  directory: string,
  digests = new Map<string, string>(),
  way = "",
): Map<string, string> {
  for (const entry of readdirSync(join(directory, way), { withFileTypes: true })) {
    const name = join(way, entry.name);
    if (entry.isDirectory()) digestsBelow(directory, digests, name);
    else if (entry.isFile())
      digests.set(
        name,
        createHash("sha256")
          .update(readFileSync(join(directory, name)))
          .digest("hex"),
      );
  }
  return digests;
}
