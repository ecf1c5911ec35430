import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { PlanResponse } from "../../../server/state/model/responses/changes.ts";
import { fakeHead } from "./fake-head.ts";

const main = join(import.meta.dirname, "../../../server/cli/main.ts");

const plan: PlanResponse = { hash: "0", groups: [], nodes: [], reboots: [], protected: [], applied: false };

describe("a cluster file on standard input", () => {
  for (const command of ["plan", "apply"]) {
    it(`${command} - waits for a slow writer`, async (context) => {
      const head = await fakeHead(context, {
        "POST /api/v1/cluster/plan": plan,
        "POST /api/v1/cluster/apply": plan,
      });
      const child = spawn(process.execPath, [main, command, "-", "--config", head.config], {
        stdio: ["pipe", "ignore", "pipe"],
      });
      const finished = Promise.all([text(child.stderr), once(child, "close")]);
      child.stdin.on("error", () => undefined); // an early exit is reported by the assertions below

      // The first write exceeds the pipe's buffer, so it completes only once the command is reading. It ends inside the "é".
      const file = `version: 1\n#${" ".repeat(1024 * 1024)}é\n`;
      const bytes = Buffer.from(file);
      await new Promise((resolve) => {
        child.stdin.write(bytes.subarray(0, -2), resolve);
      });
      await sleep(100);
      child.stdin.end(bytes.subarray(-2));

      const [stderr] = await finished;
      assert.equal(child.exitCode, 0, stderr);
      assert.deepEqual(head.requests[0]?.fields, { text: file, file: "-" });
    });
  }
});
