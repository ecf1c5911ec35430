import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { describe, it } from "node:test";
import { AppError, errorLocation, type ValidationError } from "../../../../server/base/lib/errors.ts";
import {
  parseDefinition,
  readDefinition,
  readDefinitionText,
} from "../../../../server/nodes/image/definition.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const good = `name: tiny
suite: trixie
components: [main]
architectures: [amd64]
sourceDateEpoch: 1767225600
variant: essential
packages:
  - systemd
  - libc6
packagesByArchitecture:
  amd64: [linux-image-amd64]
kernelArguments: [quiet, "audit=0"]
dracut:
  modules: [nfs]
  drivers: [e1000]
`;

function errorsOf(text: string): readonly ValidationError[] {
  try {
    parseDefinition(text, "image.yaml");
  } catch (error) {
    assert.ok(error instanceof AppError);
    assert.equal(error.code, "invalid");
    return error.errors;
  }
  return assert.fail("nothing is wrong with it");
}

describe("image definition", () => {
  it("is read with its defaults", () => {
    const definition = parseDefinition(good, "image.yaml");
    assert.equal(definition.name, "tiny");
    assert.deepEqual(definition.packages, ["systemd", "libc6"]);
    assert.deepEqual(definition.packagesByArchitecture, { amd64: ["linux-image-amd64"] });
    assert.deepEqual(definition.kernelArguments, ["quiet", "audit=0"]);
    assert.deepEqual(definition.dpkgExclude, []);
  });

  it("of this checkout is valid", () => {
    const images = path.join(import.meta.dirname, "../../../../images");
    assert.equal(readDefinition(path.join(images, "debian-13")).init, "/usr/lib/systemd/systemd");
    const { name, init, kernelOf, dracut } = readDefinition(path.join(images, "busybox"));
    assert.deepEqual([name, init, kernelOf, dracut], ["busybox", "/sbin/init", "debian-13", undefined]);
  });

  it("makes its initrd or has another image's, not both and not neither", () => {
    const dracut = good.slice(good.indexOf("dracut:"));
    const without = good.replace(dracut, "");
    assert.equal(parseDefinition(`${without}kernelOf: debian-13\n`, "image.yaml").kernelOf, "debian-13");
    for (const text of [without, `${good}kernelOf: debian-13\n`])
      assert.match(errorsOf(text)[0]?.message ?? "", /exactly one of dracut .* and kernelOf/);
    assert.match(errorsOf(`${without}kernelOf: tiny\n`)[0]?.message ?? "", /cannot reuse its own kernel/);
    for (const init of ["sbin/init", "/sbin/../init", "/", "/sbin/in it"])
      assert.equal(errorsOf(`${good}init: ${init}\n`).map(errorLocation)[0], "image.yaml:16 init");
  });

  it("reports every error at once, each with its line and key", () => {
    const text = good
      .replace("name: tiny", "name: Tiny Image")
      .replace("- libc6", "- lib c6,rm")
      .replace("[e1000]", '["e1000; reboot"]')
      .replace("variant: essential", "variant: huge\nvarient: essential");
    assert.deepEqual(errorsOf(text).map(errorLocation), [
      "image.yaml:1 name",
      "image.yaml:6 variant",
      "image.yaml:10 packages[1]",
      "image.yaml:16 dracut.drivers[0]",
      "image.yaml:7 varient",
    ]);
    assert.equal(errorsOf(text).at(-1)?.message, "unknown key");
  });

  it("says what is missing", () => {
    assert.deepEqual(errorsOf("name: tiny\ndracut:\n  drivers: []\n").map(errorLocation), [
      "image.yaml suite",
      "image.yaml components",
      "image.yaml architectures",
      "image.yaml sourceDateEpoch",
      "image.yaml variant",
      "image.yaml packages",
      "image.yaml:2 dracut.modules",
    ]);
    assert.ok(errorsOf("").length >= 7);
  });

  it("is read as Windows editors save it", (t) => {
    const directory = temporaryDirectory(t);
    writeFileSync(path.join(directory, "image.yaml"), `\uFEFF${good.replaceAll("\n", "\r\n")}`, "utf16le");
    assert.deepEqual(
      parseDefinition(readDefinitionText(directory), "image.yaml"),
      parseDefinition(good, "image.yaml"),
    );
  });

  it("that was pasted from a web page is refused with the cause", () => {
    assert.match(errorsOf(`\`\`\`yaml\n${good}`)[0]?.message ?? "", /code fence/);
    assert.match(
      errorsOf("a:\n  b: [1]\n\tc: 2\n  d: 3\n")[0]?.message ?? "",
      /indent this line with spaces/,
    );
    assert.match(errorsOf(good.replace(": ", ":\u00A0"))[0]?.message ?? "", /no-break space/);
  });

  it("that is no YAML is refused with the line", () => {
    const errors = errorsOf("name: tiny\npackages: [a, b\nsuite: trixie\n");
    assert.match(errors.map(errorLocation)[0] ?? "", /^image\.yaml:\d$/);
  });

  it("that is not there is told from one that is wrong", () => {
    assert.throws(
      () => readDefinition("/nowhere/images/none"),
      (error) => error instanceof AppError && error.code === "not-found",
    );
  });
});

it("reads a stored definition with a comment in Latin-1", (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(path.join(directory, "image.yaml"), `# Müller\n${good}`, "latin1");
  assert.equal(parseDefinition(readDefinitionText(directory), "image.yaml").name, "tiny");
});
