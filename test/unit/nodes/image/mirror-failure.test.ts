import assert from "node:assert/strict";
import { test } from "node:test";
import { derivedFailureHint, failureHint } from "../../../../server/nodes/image/failure.ts";
import { mirrorFailure } from "../../../../server/nodes/image/mirrors/mirror-failure.ts";

const url = "http://connect.example/debian";
const used = [{ name: "debian", location: url, url }] as const;
const unsigned = `E: The repository '${url} trixie InRelease' is not signed.`;

test("a word in the mirror's address is not taken for the cause", () => {
  assert.match(mirrorFailure([unsigned], used)?.cause ?? "", /is not signed with a known key$/);
  const refused = `E: Failed to fetch ${url}/dists/trixie/InRelease  Could not connect to connect.example:80`;
  assert.match(mirrorFailure([refused], used)?.cause ?? "", /cannot be reached$/);
});

test("a wrong clock or a full disk is not blamed on the mirror, its key or the network", () => {
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [
      [`E: Release file for ${url}/dists/trixie/InRelease is not valid yet (invalid for another 9d).`],
      /clock/,
    ],
    // Debian 13's apt checks signatures with sqv.
    [
      [
        `W: OpenPGP signature verification failed: ${url} trixie InRelease: Not live until 2030-01-01`,
        unsigned,
      ],
      /clock/,
    ],
    [
      [`E: Failed to fetch ${url}/tool.deb  Error writing to file - write (28: No space left on device)`],
      /disk is full/,
    ],
  ];
  for (const [lines, hint] of cases) {
    assert.equal(mirrorFailure(lines, used), undefined);
    assert.match(failureHint(lines) ?? "", hint);
    assert.match(derivedFailureHint(lines, "base") ?? "", hint);
  }
});
