import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { type AppError, errorLocation } from "../../../../../server/base/lib/errors.ts";
import { ownersList, ownFiles } from "../../../../../server/nodes/overlay/files/custom-files.ts";
import type { NodeView } from "../../../../../server/nodes/overlay/files/view.ts";
import { createTemplates } from "../../../../../server/base/template/engine.ts";
import { temporaryDirectory } from "../../../../support/general/temporary.ts";

const view: NodeView = {
  node: {
    name: "n1",
    ip: "10.0.1.11",
    macs: ["52:54:00:00:00:01"],
    machineId: "0".repeat(32),
    groups: ["compute"],
  },
  url: "http://10.0.1.1:8080/node/n1",
  token: "never to be shown",
  ports: [],
  head: { name: "head", address: "10.0.1.1", url: "http://10.0.1.1:8080" },
  domain: "cluster.lan",
  dns: [],
  search: [],
  authorizedKeys: [],
  shared: { source: "10.0.1.1:/shared", target: "/shared", options: "vers=4.1" },
  nodes: [],
};

test("files are what their templates and texts say, with their modes; owners are set by the node itself", (t) => {
  const directory = temporaryDirectory(t);
  mkdirSync(join(directory, "ssh"));
  writeFileSync(join(directory, "ssh/banner.hbs"), "{{node.name}}.{{domain}} {{settings.root}}\n");
  const files = ownFiles(
    {
      root: "ram",
      files: {
        "/etc/banner": { template: "ssh/banner", owner: "root:adm" },
        "/etc/100% [x]": { content: "{{raw}}\n", mode: "0755", owner: "nobody" },
        "/etc/key": { content: "hush", secret: true },
      },
    },
    view,
    createTemplates(directory),
  );
  const told = [...files, ...ownersList(files)].map(({ path, mode, content, secret, place }) => [
    place,
    path,
    mode.toString(8),
    Buffer.from(content).toString(),
    secret,
  ]);
  assert.deepEqual(told, [
    ["root", "/etc/banner", "644", "n1.cluster.lan ram\n", false],
    ["root", "/etc/100% [x]", "755", "{{raw}}\n", false],
    ["root", "/etc/key", "600", "hush", true],
    ["initrd", "/provision/owners", "644", "root:adm /etc/banner\nnobody /etc/100% [x]\n", false],
  ]);
});

test("a template sees nothing that is secret, and none comes from outside its directory", (t) => {
  const directory = temporaryDirectory(t);
  for (const [name, text] of [
    ["token", "{{token}}"],
    ["keys", "{{authorizedKeys}}"],
    ["files", "{{#each settings.files}}{{content}}{{/each}}"],
  ] as const)
    writeFileSync(join(directory, `${name}.hbs`), text);
  const templates = createTemplates(directory, "mine");
  const rendering =
    (template: string, own: typeof templates | undefined = templates) =>
    () =>
      ownFiles({ files: { "/a": { template }, "/b": { content: "hush", secret: true } } }, view, own);
  for (const name of ["token", "keys", "files"])
    assert.throws(
      rendering(name),
      (error: AppError) => error.errors.map(errorLocation)[0] === `mine/${name}.hbs:1`,
      name,
    );
  for (const name of ["../token", "/etc/passwd", "..", "a/../token", ".token", "a\0b"])
    assert.throws(rendering(name), /invalid template name/, JSON.stringify(name));
  assert.throws(
    () => ownFiles({ files: { "/a": { template: "token" } } }, view, undefined),
    /no template directory is configured/,
  );
});

test("an error in the template of a secret file gives the line and none of its text", (t) => {
  const directory = temporaryDirectory(t);
  for (const [index, text] of [
    "hunter2 {{node.name}",
    "a{{hunter2}}",
    "{{hunter2 x}}",
    "{{#hunter2}}{{/if}}",
  ].entries()) {
    writeFileSync(join(directory, `db${index}.hbs`), `\npassword=${text}`);
    const files = { "/etc/db": { template: `db${index}`, secret: true } };
    assert.throws(
      () => ownFiles({ files }, view, createTemplates(directory, "mine")),
      ({ message, errors }: AppError) =>
        errors.map(errorLocation)[0] === `mine/db${index}.hbs:2` &&
        !JSON.stringify([message, errors]).includes("hunter"),
      text,
    );
  }
});
