import assert from "node:assert/strict";
import { test } from "node:test";
import { compileProgram } from "../../../../server/base/template/program.ts";

test("a sample reads the same number of nodes in any inventory, and finds errors in the loop", () => {
  let reads = 0;
  const node = {
    get name(): string {
      reads += 1;
      return "n";
    },
  };
  const view = { nodes: Array.from({ length: 4000 }, () => node) };
  compileProgram("{{#each nodes}}{{name}}{{/each}}").sampler()(view);
  assert.ok(reads > 0 && reads < 10, String(reads));
  assert.throws(
    () => compileProgram("{{#each nodes}}{{#if @last}}{{nome}}{{/if}}{{/each}}").sampler()(view),
    /nome/,
  );
});

test("rendering in slices gives the same text", async () => {
  const view = { a: "A", none: [], nodes: [{ name: "x" }, { name: "y" }, { name: "z" }] };
  const program = compileProgram(
    "{{#if a}}{{#each nodes}}{{@index}}{{../a}}{{#each ../nodes}}{{name}}{{@../first}}{{/each}}{{/each}}{{/if}}|{{#nodes}}{{name}}{{/nodes}}|{{#each none}}?{{else}}{{a}}{{/each}}",
  );
  assert.equal(program.render(view), "0Axtrueytrueztrue1Axfalseyfalsezfalse2Axfalseyfalsezfalse|xyz|A");
  assert.equal(await program.renderInSlices(view), program.render(view));
});

test("a real rendering stops at the limit on output", () => {
  const program = compileProgram(`{{#each list}}{{#each ../list}}${"x".repeat(10_000)}{{/each}}{{/each}}`);
  assert.throws(() => program.render({ list: Array.from({ length: 10_000 }, () => 1) }), /limit of 64 MiB/);
});
