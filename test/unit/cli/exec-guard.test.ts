import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { frameOf, guarded } from "../../../server/cli/commands/nodes/exec-guard.ts";

/** Runs a script as an SSH server would, and gives it the first part of an input. */
function started(shell: string, script: string) {
  const child = spawn(shell, ["-c", guarded(script)], { detached: true, stdio: ["pipe", "pipe", "ignore"] });
  child.stdin.write(frameOf(Buffer.from("part\n")));
  return child;
}

for (const shell of ["bash", "sh"]) {
  test(`in ${shell}, a background job does not get the input, and $$ is the command's shell`, async () => {
    const script = 'cat & wait; read -r pid _ </proc/self/stat; [ "$pid" = $$ ] && echo own; cat';
    const child = started(shell, script);
    child.stdin.end(frameOf(Buffer.alloc(0)));
    assert.equal(await text(child.stdout), "own\npart\n");
  });

  test(`in ${shell}, a daemon that keeps the input survives if the command exits before the input ends`, async () => {
    // The relay sleeps only after it has decided to kill nothing.
    const daemon =
      'until grep -qs "(sleep) . [0-9]* $PPID " /proc/[0-9]*/stat; do sleep 0.1; done; echo alive';
    const child = started(shell, `read -r _; exec 4<&0; { ${daemon}; } <&4 &`);
    const output = text(child.stdout);
    // Node closes the input when the shell exits, as an SSH server does.
    await once(child, "exit");
    assert.equal(await output, "alive\n");
    process.kill(-Number(child.pid), "SIGKILL");
  });

  test(`in ${shell}, a running command is killed before it sees the end of a cut input`, async () => {
    const child = started(shell, "cat >/dev/null; echo whole");
    child.stdin.end();
    assert.equal(await text(child.stdout), "");
  });
}
