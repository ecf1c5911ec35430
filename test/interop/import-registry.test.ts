import assert from "node:assert/strict";
import { createReadStream, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { execa } from "execa";
import { parseSource, unpack } from "../../server/nodes/image/unpack.ts";
import { AppError } from "../../server/base/lib/errors.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

type Manifest = { mediaType: string; digest: string };

/** A registry (OCI distribution-spec, pulls only) of one image, `nodes/small:1`, out of an OCI layout. */
async function serveRegistry(t: TestContext, layout: string): Promise<string> {
  const blob = (digest: string): string => join(layout, "blobs", ...digest.split(":"));
  const index = JSON.parse(readFileSync(join(layout, "index.json"), "utf8")) as { manifests: Manifest[] };
  const [manifest] = index.manifests;
  assert.ok(manifest);
  const server: Server = createServer((request, response) => {
    const [, kind, reference] =
      /^\/v2\/nodes\/small\/(manifests|blobs)\/([\w:.]+)$/.exec(request.url ?? "") ?? [];
    if (request.url === "/v2/") return void response.end("{}");
    const digest = reference === "1" ? manifest.digest : (reference ?? "");
    if (kind === undefined || !digest.includes(":") || !existsSync(blob(digest))) {
      response.writeHead(404, { "content-type": "application/json" });
      return void response.end('{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}');
    }
    const type = kind === "manifests" ? manifest.mediaType : "application/octet-stream";
    response.writeHead(200, { "content-type": type, "docker-content-digest": digest });
    createReadStream(blob(digest)).pipe(response);
  });
  t.after(() => server.close());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("skopeo and umoci bring an image of a registry, and what is wrong is told in their words", async (t) => {
  const place = temporaryDirectory(t);
  const [tree, layout] = [join(place, "tree"), join(place, "layout")];
  mkdirSync(join(tree, "etc"), { recursive: true });
  writeFileSync(join(tree, "etc/os-release"), "ID=small\n");
  for (const words of [
    ["init", "--layout", layout],
    ["new", "--image", `${layout}:v1`],
    ["insert", "--image", `${layout}:v1`, tree, "/"],
  ])
    await execa("umoci", words);
  const registry = await serveRegistry(t, layout);
  // It speaks plain HTTP, which has to be allowed: containers-registries.conf(5).
  const before = process.env["HOME"];
  t.after(() => void (process.env["HOME"] = before));
  process.env["HOME"] = place;
  mkdirSync(join(place, ".config/containers"), { recursive: true });
  writeFileSync(
    join(place, ".config/containers/registries.conf"),
    `[[registry]]\nlocation = "${registry}"\ninsecure = true\n`,
  );

  const signal = new AbortController().signal;
  const bring = async (reference: string): Promise<string> => {
    const workspace = temporaryDirectory(t);
    const root = join(workspace, "rootfs");
    await unpack({ source: parseSource(`docker://${registry}/${reference}`), workspace, root, signal });
    return root;
  };
  const root = await bring("nodes/small:1");
  assert.equal(readFileSync(join(root, "etc/os-release"), "utf8"), "ID=small\n");
  assert.equal(existsSync(join(root, "../layout")), false, "what was fetched is gone");
  await assert.rejects(bring("nodes/small:2"), (error) => {
    assert.ok(error instanceof AppError);
    assert.match(error.message, /^skopeo could not unpack the source:\n.*manifest unknown/s);
    return true;
  });
});

test("an image with zstd layers is unpacked from a layout and from an archive", async (t) => {
  const place = temporaryDirectory(t);
  const at = (name: string): string => join(place, name);
  mkdirSync(at("tree"));
  writeFileSync(at("tree/file"), "content");
  for (const [program = "", ...args] of [
    ["umoci", "init", "--layout", at("gzip")],
    ["umoci", "new", "--image", at("gzip:v1")],
    ["umoci", "insert", "--image", at("gzip:v1"), at("tree"), "/"],
    ["skopeo", "copy", "--dest-decompress", `oci:${at("gzip:v1")}`, `dir:${at("plain")}`],
    ["skopeo", "copy", "--dest-compress-format=zstd", `dir:${at("plain")}`, `oci:${at("zstd:v1")}`],
    ["grep", "-r", "tar+zstd", at("zstd")],
    ["tar", "-cf", at("zstd.tar"), "-C", at("zstd"), "."],
  ])
    await execa(program, args);
  for (const source of [`oci:${at("zstd:v1")}`, `oci-archive:${at("zstd.tar")}`]) {
    const workspace = temporaryDirectory(t);
    const root = join(workspace, "rootfs");
    const { signal } = new AbortController();
    await unpack({ source: parseSource(source), workspace, root, architecture: "amd64", signal });
    assert.equal(readFileSync(join(root, "file"), "utf8"), "content", source);
    assert.deepEqual(readdirSync(workspace), ["rootfs"]);
  }
});
