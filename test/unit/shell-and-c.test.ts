import assert from "node:assert/strict";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { checkC } from "../static/checkers.ts";
import { exemptionErrors } from "../static/exemptions.ts";
import { filesOf, languageOf } from "../static/sources.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

function checkoutWith(t, files: Record<string, string>) {
  const root = temporaryDirectory(t);
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), text);
  }
  return root;
}

test("shell files are found by their extension or their first line", (t) => {
  const root = checkoutWith(t, {
    ".ci/run": "#!/usr/bin/env bash\n",
    "a/library": "# shellcheck shell=sh\n",
    "a/plain.sh": "true\n",
    "a/dist/strict": "#!/bin/sh -e\n",
    "a/perl": "#!/usr/bin/perl\n# /bin/sh\n",
    "a/zsh": "#!/bin/zsh\n",
    "dist/built.sh": "",
    "node_modules/a/install.sh": "",
  });
  symlinkSync("a/plain.sh", join(root, "link.sh"));
  const found = filesOf(root).filter((file) => languageOf(root, file) === "shell");
  assert.deepEqual(found.toSorted(), [".ci/run", "a/dist/strict", "a/library", "a/plain.sh"]);
});

test("the C check reports a warning of the optimizer, and one in a header", (t) => {
  const root = checkoutWith(t, {
    "good.c": "int twice(int n) { return 2 * n; }\n",
    "good.h": "static const int unused = 1;\n",
    "bounds.c": "int last(void) { int list[2] = {1, 2}; int at = 2; return list[at]; }\n",
    "bad.h": "static inline int one(int ignored) { return 1; }\n",
  });
  assert.deepEqual(checkC(root, ["good.c", "good.h"]), []);
  assert.match(checkC(root, ["bounds.c"]).join(), /array-bounds/);
  assert.match(checkC(root, ["bad.h"]).join(), /unused-parameter/);
});

test("an exemption for a missing or a new file is an error", () => {
  const errors = exemptionErrors(
    ["old.sh", "gone.sh", "new.sh"],
    ["old.sh", "new.sh"],
    ["old.sh", "gone.sh"],
  );
  assert.equal(errors.length, 2);
  assert.match(errors[0], /gone\.sh does not exist/);
  assert.match(errors[1], /new\.sh is new/);
});
