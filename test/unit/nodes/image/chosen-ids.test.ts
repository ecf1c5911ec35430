import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { accountsOf, keepIds } from "../../../../server/nodes/image/account-ids.ts";
import { chosenIds, editedIds, explicitIds } from "../../../../server/nodes/image/chosen-ids.ts";
import { Tree } from "../../../../server/nodes/image/foreign-tree.ts";
import { idRefusal } from "../../../../server/nodes/image/held-versions.ts";
import { createImageCatalog } from "../../../../server/nodes/image/versions.ts";
import { hostArchitecture } from "../../../../server/state/model/image-architecture.ts";
import { emptyTree } from "../../../support/images/fake-system.ts";
import { addVersion } from "../../../support/images/image-versions.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

type Users = Record<string, number>;

const usersOf = (tree: Tree): Users => Object.fromEntries(accountsOf(tree).UID);

function add(tree: Tree, users: Users): void {
  const lines = Object.entries({ ...usersOf(tree), ...users }).map(([name, id]) => `${name}:x:${id}:0:::\n`);
  tree.write("/etc/passwd", lines.join(""));
}

/** Returns a function that settles IDs as a build does, stores the version, and returns its users. It adds to `held`. */
function builder(t: TestContext, held: string[] = []) {
  const store = temporaryDirectory(t);
  let days = 100;
  return (name: string, { from = "", packages = {}, script = {}, isRecorded = true }): Users => {
    const image = { store, name, architecture: hostArchitecture };
    const base = createImageCatalog(store).find(from);
    const tree = emptyTree(t);
    add(tree, { ...(base && usersOf(new Tree(base.root))), ...packages });
    keepIds(tree, image, chosenIds(tree, { kind: "definition", base }, image));
    const edit = { kind: "definition", base, before: accountsOf(tree) } as const;
    add(tree, script);
    const fields = isRecorded
      ? { editedIds: editedIds(tree, edit, base), explicitIds: explicitIds(tree, edit, base) }
      : {};
    const { reservedIds } = keepIds(tree, image, chosenIds(tree, edit, image));
    const former = createImageCatalog(store).find(name);
    const reference = addVersion(store, name, (days -= 1), "current", { ...fields, reservedIds });
    const version = createImageCatalog(store).find(reference);
    add(new Tree(version.root), usersOf(tree));
    if (former !== undefined && idRefusal([former], version) !== undefined) held.push(name);
    return usersOf(tree);
  };
}

const scripts: [string, ...[definition: object, expected?: Users][]][] = [
  [
    "renumbers an account",
    [{ packages: { a: 999 } }],
    [{ packages: { a: 999 }, script: { a: 998 } }, { a: 998 }],
  ],
  [
    "gives its accounts other IDs",
    [{ script: { a: 999 } }],
    [{ script: { a: 451, b: 452 } }, { a: 451, b: 452 }],
  ],
  [
    "exchanges two IDs",
    [{ script: { a: 999, b: 998 } }],
    [{ script: { a: 998, b: 999 } }, { a: 998, b: 999 }],
  ],
  ["reuses the ID of a removed account", [{ packages: { a: 999 } }], [{ script: { b: 999 } }, { b: 999 }]],
  [
    "gets other IDs after a further account",
    [{ script: { a: 999 } }],
    [{ script: { b: 999, a: 998 } }],
    [{ script: { b: 999, a: 998 } }, { a: 999, b: 100 }],
  ],
  [
    "was renumbered by an earlier release",
    [{ script: { a: 999, b: 998 }, isRecorded: false }],
    [{ script: { b: 999, a: 998 } }, { a: 999, b: 998 }],
  ],
  [
    "adds an ordinary account before another",
    [{ script: { a: 1000 } }],
    [{ script: { b: 1000, a: 1001 } }],
    [{ script: { b: 1000, a: 1001 } }],
    [{ script: { c: 1000, b: 1001, a: 1002 } }, { a: 1000, b: 1002, c: 1003 }],
  ],
  [
    "drops an ordinary account before another",
    [{ script: { a: 1000, b: 1001 } }],
    [{ script: { b: 1000 } }, { b: 1001 }],
  ],
  [
    "adds an ordinary account after a fixed ID",
    [{ script: { a: 5000, b: 5001 } }],
    [{ script: { a: 5000, c: 5001, b: 5002 } }, { a: 5000, b: 5001, c: 5003 }],
  ],
  [
    "adds a fixed ID before an ordinary account",
    [{ script: { a: 1000 } }],
    [{ script: { b: 5000, a: 5001 } }],
    [{ script: { b: 5000, a: 5001 } }, { a: 1000, b: 5000 }],
  ],
  [
    "had ordinary accounts renumbered by an earlier release",
    [{ script: { a: 1000, b: 1002 }, isRecorded: false }],
    [{ script: { b: 1000, a: 1001 } }, { a: 1000, b: 1002 }],
  ],
  [
    "moves ordinary accounts to consecutive IDs, and adds one",
    [{ script: { a: 1000, b: 1001 } }],
    [{ script: { a: 2001, b: 2002, c: 2003 } }, { a: 2001, b: 2002, c: 2003 }],
  ],
  [
    "moves a fixed ID and a system ID behind a new account",
    [{ script: { a: 3000, b: 999 } }],
    [{ script: { c: 1000, a: 1001, b: 1002 } }, { a: 1001, b: 1002, c: 1000 }],
  ],
  [
    "gives an ordinary account the next ID, and adds none",
    [{ script: { a: 1000, b: 1001 } }],
    [{ script: { b: 1000, a: 1001 } }, { a: 1001, b: 1000 }],
  ],
];

for (const [what, ...builds] of scripts) {
  test(`a script that ${what}`, (t) => {
    const build = builder(t);
    assert.deepEqual(builds.map(([definition]) => build("work", definition)).at(-1), builds.at(-1)[1]);
  });
}

const bases: [string, next: object, packages: Users, expected: Users][] = [
  ["renumbers an account", { script: { a: 450 } }, { b: 999 }, { a: 450, b: 998 }],
  [
    "renumbers one without a record",
    { script: { a: 450 }, isRecorded: false },
    { b: 999 },
    { a: 450, b: 998 },
  ],
  ["takes the ID of the derived image's account", { script: { a: 998 } }, { b: 999 }, { a: 998, b: 100 }],
  ["creates the derived image's account", { script: { b: 450 } }, {}, { a: 999, b: 450 }],
  [
    "gets an account from a package",
    { packages: { a: 999, c: 998 } },
    { b: 997 },
    { a: 999, b: 998, c: 100 },
  ],
  [
    "creates an account with the next free ID",
    { script: { c: 998 } },
    { b: 997 },
    { a: 999, b: 998, c: 100 },
  ],
  [
    "creates one, and then renumbers another",
    { script: { c: 998, a: 450 } },
    { b: 999 },
    { a: 450, b: 998, c: 100 },
  ],
];

for (const [what, next, packages, expected] of bases) {
  test(`a base that ${what}`, (t) => {
    const build = builder(t);
    const buildAbove = (own: Users): Users[] => [
      build("work", { from: "base", packages: own }),
      build("top", { from: "work" }),
    ];
    build("base", { packages: { a: 999 } });
    buildAbove({ b: 998 });
    build("base", { packages: { a: 999 }, ...next });
    for (let count = 0; count < 2; count += 1) assert.deepEqual(buildAbove(packages), [expected, expected]);
  });
}

test("a base's new ordinary account does not take the ID of a derived image's account", (t) => {
  const build = builder(t);
  build("base", {});
  build("work", { from: "base", script: { a: 1000 } });
  build("base", { script: { b: 1000 } });
  for (let count = 0; count < 2; count += 1)
    assert.deepEqual(build("work", { from: "base", script: { a: 1002 } }), { a: 1000, b: 1001 });
});

const changes: [what: string, first: object, second: object, isHeld: boolean][] = [
  ["reorders its accounts", { script: { a: 999, b: 998 } }, { script: { b: 999, a: 998 } }, true],
  ["replaces an account", { script: { a: 999 } }, { script: { b: 999 } }, true],
  ["adds an account", { script: { a: 999 } }, { script: { b: 999, a: 998 } }, false],
  ["sets another ID", { script: { a: 999 } }, { script: { a: 450 } }, false],
  ["sets the ID of a removed account", { script: { a: 450 } }, { script: { b: 450 } }, false],
  [
    "gives the accounts of packages consecutive IDs",
    { packages: { a: 999, b: 998 } },
    { packages: { a: 999, b: 998 }, script: { a: 2001, b: 2002 } },
    false,
  ],
];

for (const [what, first, second, isHeld] of changes) {
  test(`after a script ${what}, its version is ${isHeld ? "" : "not "}held back`, (t) => {
    const held = [];
    const build = builder(t, held);
    for (const definition of [first, second]) {
      build("work", definition);
      build("top", { from: "work" });
    }
    assert.deepEqual(isHeld ? held.slice(0, 1) : held, isHeld ? ["work"] : []);
  });
}
