import assert from "node:assert/strict";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { describe, it, type TestContext } from "node:test";
import { execa } from "execa";
import { parseSource, unpack } from "../../../../server/nodes/image/unpack.ts";
import { AppError } from "../../../../server/base/lib/errors.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

async function unpacked(t: TestContext, source: string): Promise<string> {
  const workspace = temporaryDirectory(t);
  const root = path.join(workspace, "rootfs");
  const signal = new AbortController().signal;
  await unpack({ source: parseSource(source), workspace, root, signal });
  return root;
}

describe("sources of imports", () => {
  it("are told apart", (t) => {
    const place = temporaryDirectory(t);
    writeFileSync(path.join(place, "a.tar"), "");
    mkdirSync(path.join(place, "layout"));
    writeFileSync(path.join(place, "layout/oci-layout"), "{}");
    assert.deepEqual(parseSource(place), { kind: "directory", path: place });
    assert.equal(parseSource(path.join(place, "a.tar")).kind, "tar");
    const layout = path.join(place, "layout");
    assert.deepEqual(parseSource(`oci:${layout}:v1`), { kind: "oci", path: layout, tag: "v1" });
    assert.deepEqual(parseSource(`oci:${layout}`), { kind: "oci", path: layout, tag: undefined });
    assert.deepEqual(parseSource("docker://r/x:1"), { kind: "registry", reference: "docker://r/x:1" });
    for (const wrong of ["/nowhere/at/all", `oci:${place}:v1`, "docker:", "-x"])
      assert.throws(() => parseSource(wrong), AppError, wrong);
  });
});

describe("unpacking", () => {
  it("finds the root behind a symbolic link, below rootfs/ and below an archive's only directory", async (t) => {
    const place = temporaryDirectory(t);
    mkdirSync(path.join(place, "top/image/rootfs/etc"), { recursive: true });
    mkdirSync(path.join(place, "top/image/templates"));
    writeFileSync(path.join(place, "top/image/metadata.yaml"), "");
    symlinkSync("top/image/rootfs", path.join(place, "link"));
    await execa("tar", ["-cf", "lxc.tar", "-C", "top/image", "."], { cwd: place });
    await execa("tar", ["-cf", "nested.tar", "top"], { cwd: place });
    for (const source of ["link", "top/image", "lxc.tar", "nested.tar"]) {
      const root = await unpacked(t, path.join(place, source));
      assert.deepEqual([readdirSync(root), readdirSync(path.dirname(root))], [["etc"], ["rootfs"]], source);
    }
  });

  it("of a tar, however it is packed, brings files with their modes and links", async (t) => {
    const tree = temporaryDirectory(t);
    writeFileSync(path.join(tree, "program"), "#!", { mode: 0o4755 });
    symlinkSync("/etc/passwd", path.join(tree, "link"));
    const place = temporaryDirectory(t);
    for (const [name, flag] of [
      ["a.tar", []],
      ["a.tar.gz", ["--gzip"]],
      ["a.tar.zst", ["--zstd"]],
      ["a.tar.xz", ["--xz"]],
    ] as const) {
      await execa("tar", ["-c", ...flag, "-f", path.join(place, name), "-C", tree, "."]);
      const root = await unpacked(t, path.join(place, name));
      assert.deepEqual(readdirSync(root).sort(), ["link", "program"], name);
      assert.equal(lstatSync(path.join(root, "program")).mode & 0o777, 0o755);
      assert.ok(lstatSync(path.join(root, "link")).isSymbolicLink());
    }
  });

  it("of a hostile tar writes nothing outside, through `..`, an absolute name, or a link made before", async (t) => {
    const place = temporaryDirectory(t);
    const victim = path.join(place, "victim");
    mkdirSync(victim);
    const tree = path.join(place, "tree");
    mkdirSync(path.join(tree, "door"), { recursive: true });
    writeFileSync(path.join(tree, "door/through-link"), "owned");
    writeFileSync(path.join(tree, "up"), "owned");
    writeFileSync(path.join(tree, "fine"), "fine");
    const tar = path.join(place, "evil.tar");
    const words = ["-P", "-f", tar, "-C", tree];
    symlinkSync(victim, path.join(place, "door"));
    await execa("tar", ["-c", "-f", tar, "-C", place, "door"]);
    await execa("tar", ["-r", ...words, "door/through-link", "fine"]);
    await execa("tar", ["-r", ...words, `--transform=s,^up$,../../up-and-out,`, "up"]);
    await execa("tar", ["-r", ...words, `--transform=s,^up$,${victim}/absolute,`, "up"]);
    const listing = (await execa("tar", ["-t", "-P", "-f", tar])).stdout;
    assert.match(listing, /^\.\.\/\.\.\/up-and-out$/m);
    const root = await unpacked(t, tar).catch(() => undefined);
    assert.deepEqual(readdirSync(victim), [], "nothing came through the link or by its absolute name");
    assert.equal(existsSync(path.join(place, "up-and-out")), false);
    if (root !== undefined) {
      assert.equal(existsSync(path.join(root, "../../up-and-out")), false);
      assert.equal(readFileSync(path.join(root, "fine"), "utf8"), "fine");
    }
  });

  it("leaves out pipes and sockets, as it does devices", async (t) => {
    const tree = temporaryDirectory(t);
    await execa("mkfifo", [path.join(tree, "pipe")]);
    writeFileSync(path.join(tree, "file"), "");
    assert.deepEqual(readdirSync(await unpacked(t, tree)), ["file"]);
  });

  it("leaves out and names the files and directories whose names are not UTF-8", async (t) => {
    const place = temporaryDirectory(t);
    const script = String.raw`bad=$(printf 'caf\351'); mkdir -p tree/etc tree/usr/$bad
      touch tree/etc/$bad.doc tree/usr/$bad/$bad tree/etc/café; tar -cf tree.tar -C tree .`;
    await execa("sh", ["-ec", script], { cwd: place });
    for (const name of ["tree", "tree.tar"]) {
      const workspace = temporaryDirectory(t);
      const root = path.join(workspace, "rootfs");
      const source = parseSource(path.join(place, name));
      assert.deepEqual(await unpack({ source, workspace, root, signal: t.signal }), [
        "left out files whose names are not valid UTF-8: /etc/caf\uFFFD.doc, /usr/caf\uFFFD",
      ]);
      assert.deepEqual(readdirSync(root, { recursive: true, encoding: "utf8" }).toSorted(), [
        "etc",
        "etc/café",
        "usr",
      ]);
    }
  });

  it("refuses a tar that was cut off between two files, also if it is compressed afterwards", async (t) => {
    const place = temporaryDirectory(t);
    const script = "mkdir etc usr; tar -c --format=gnu etc usr | head -c 512 >cut.tar; gzip -k cut.tar";
    await execa("sh", ["-ec", script], { cwd: place });
    for (const name of ["cut.tar", "cut.tar.gz"])
      await assert.rejects(unpacked(t, path.join(place, name)), /is incomplete/, name);
  });

  it("says what is wrong with a broken source", async (t) => {
    const place = path.join(temporaryDirectory(t), "broken.tar.zst");
    writeFileSync(place, "this is no tar");
    await assert.rejects(unpacked(t, place), (error: unknown) => {
      return (
        error instanceof AppError && error.code === "invalid" && /tar could not unpack/.test(error.message)
      );
    });
  });
});
