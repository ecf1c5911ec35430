import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { Validator } from "@seriousme/openapi-schema-validator";
import { build } from "esbuild";
import { generate } from "openapi-typescript-codegen";
import { openApiDocument } from "../../../../server/admin/api/openapi.ts";
import { routes } from "../../../../server/admin/api/routes.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { serveApi } from "./api-fixture.ts";
import { serveOverTcp } from "./network-fixture.ts";

type Operation = { operationId: string; parameters: { name: string; in: string; required?: boolean }[] };

type Document = { paths: Record<string, Record<string, Operation>> };

type Schema = { description?: string; properties?: Record<string, Schema>; oneOf?: Schema[] };

type GeneratedClient = { nodes: Record<string, (request: object) => Promise<Record<string, unknown>>> };

test("a validator accepts the OpenAPI document, which has every versioned route", async (t) => {
  const { client } = await serveApi(t);
  const document = await client.call("GET /api/v1/openapi.json");
  const validator = new Validator();
  assert.deepEqual(await validator.validate(structuredClone(document)), { valid: true });
  assert.equal(validator.version, "3.1");
  validator.resolveRefs();

  // Rules of the specification that its schema cannot express.
  const { paths } = document as Document;
  const operations = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ path, method, operation })),
  );
  assert.equal(new Set(operations.map(({ operation }) => operation.operationId)).size, operations.length);
  assert.equal(
    new Set(Object.keys(paths).map((path) => path.replaceAll(/{\w+}/g, "{}"))).size,
    Object.keys(paths).length,
  );
  for (const { path, operation } of operations) {
    const declared = operation.parameters.filter((each) => each.in === "path" && each.required === true);
    assert.deepEqual(
      declared.map(({ name }) => `{${name}}`).toSorted(),
      (path.match(/{\w+}/g) ?? []).toSorted(),
      path,
    );
  }
  assert.deepEqual(
    operations
      .map(({ method, path }) => `${method.toUpperCase()} ${path.replaceAll(/{(\w+)}/g, ":$1")}`)
      .toSorted(),
    Object.keys(routes)
      .filter((key) => key.includes(" /api/v1/"))
      .toSorted(),
  );
});

test("every named response has a description, and so has each of its fields", () => {
  const { schemas } = openApiDocument(routes)["components"] as { schemas: Record<string, Schema> };
  const responses = Object.entries(schemas).filter(([name]) => !name.endsWith("Input"));
  const described = responses.flatMap(([name, schema]) => [
    [name, schema] as const,
    ...(schema.oneOf ?? [schema]).flatMap(({ properties = {} }) =>
      Object.entries(properties).map(([field, value]) => [`${name}.${field}`, value] as const),
    ),
  ]);
  const descriptions = new Map(described.map(([path, { description }]) => [path, description]));
  assert.match(descriptions.get("Node.effectiveImage") ?? "", /after inheritance/);
  assert.match(descriptions.get("Event.silentMs") ?? "", /heartbeat/);
  assert.deepEqual(
    described.filter(([, { description = "" }]) => !description.endsWith(".")).map(([path]) => path),
    [],
  );
});

test("a client that is generated from the document adds, reads, changes and removes a node", async (t) => {
  const { core } = await serveApi(t);
  const { url, send, token } = await serveOverTcp(t, core);
  const secret = await token("admin");
  const output = temporaryDirectory(t);
  const input = (await (await send("GET /api/v1/openapi.json", secret)).json()) as Record<string, unknown>;
  await generate({ input, output, clientName: "Client", useOptions: true, useUnionTypes: true });
  const outfile = join(output, "client.mjs");
  await build({ entryPoints: [join(output, "index.ts")], outfile, bundle: true, format: "esm" });
  const { Client } = (await import(outfile)) as { Client: new (options: object) => GeneratedClient };
  const { nodes } = new Client({ BASE: url, TOKEN: secret });

  const added = await nodes["postNodes"]?.({ requestBody: { range: "n1", macs: [["52:54:00:00:00:01"]] } });
  assert.deepEqual(added?.["changed"], ["n1"]);
  assert.deepEqual(core.directory.byName("n1")?.macs, ["52:54:00:00:00:01"]);
  await nodes["patchNodesByName"]?.({ name: "n1", requestBody: { loader: "grub" } });
  assert.equal((await nodes["getNodesByName"]?.({ name: "n1" }))?.["loader"], "grub");
  await nodes["deleteNodesByName"]?.({ name: "n1", dryRun: true });
  assert.equal((await nodes["getNodes"]?.({ limit: 1 }))?.["total"], 1);
  await nodes["deleteNodesByName"]?.({ name: "n1", dryRun: false });
  await assert.rejects(async () => nodes["getNodesByName"]?.({ name: "n1" }), { status: 404 });
});
