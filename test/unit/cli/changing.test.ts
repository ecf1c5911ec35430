import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AppError } from "../../../server/base/lib/errors.ts";
import { fakeHead, Unchecked } from "./fake-head.ts";
import { provision, provisionOrThrow } from "./in-process.ts";
import { changed } from "./fixtures.ts";

const [nodes, group] = ["/api/v1/nodes", "/api/v1/groups/:name"];
const mac = (last: string): string => `52:54:00:00:${last}`;

/** Command lines, each with the route that it calls and the fields that it sends. */
const requests: readonly (readonly [command: string, route: string, fields: object])[] = [
  ["add-node n[1-2]", `POST ${nodes}`, { range: "n[1-2]" }],
  [
    `add-node n[1-2] --mac 52-54-00-00-00-0A+ --mac ${mac("01:01")},${mac("01:02")} --ip 10.9.0.2+ --group compute,gpu ` +
      "--group big --image debian-13 --kernel-argument console=ttyS0,115200 --kernel-argument quiet --dry-run",
    `POST ${nodes}`,
    {
      range: "n[1-2]",
      macs: [{ start: mac("00:0a") }, [mac("01:01"), mac("01:02")]],
      ip: { start: "10.9.0.2" },
      groups: ["compute", "gpu", "big"],
      image: "debian-13",
      kernelArguments: ["console=ttyS0,115200", "quiet"],
      dryRun: true,
    },
  ],
  [
    "add-node n[1-2] --ip 10.9.0.2,10.9.0.9 --option ntp-servers=10.9.0.1 --loader grub --setting root=ram",
    `POST ${nodes}`,
    {
      range: "n[1-2]",
      ip: ["10.9.0.2", "10.9.0.9"],
      options: [{ code: 42, hex: "0a090001" }],
      loader: "grub",
      settingEdits: [{ op: "set", path: ["root"], value: "ram" }],
    },
  ],
  ["add-node n3 --from-discovered", `POST ${nodes}`, { range: "n3", fromDiscovered: true }],
  [
    `add-node n3 --from-discovered=${mac("00:07")}`,
    `POST ${nodes}`,
    { range: "n3", fromDiscovered: [mac("00:07")] },
  ],
  [
    `set-node n1 --add-mac ${mac("00:09")} --rename login -n`,
    `PATCH ${nodes}`,
    { range: "n1", addMacs: [[mac("00:09")]], rename: "login", dryRun: true },
  ],
  [
    "set-node @compute --no-image --no-group --no-kernel-argument --no-loader --no-uuid --no-client-id --no-relay-port --no-option",
    `PATCH ${nodes}`,
    {
      range: "@compute",
      image: null,
      groups: [],
      kernelArguments: [],
      loader: null,
      uuid: null,
      clientIds: [],
      relayPort: null,
      options: [],
    },
  ],
  [
    `set-node n1 --mac ${mac("00:09")} --group a,b --kernel-argument quiet --image x --loader ipxe`,
    `PATCH ${nodes}`,
    {
      range: "n1",
      macs: [[mac("00:09")]],
      groups: ["a", "b"],
      kernelArguments: ["quiet"],
      image: "x",
      loader: "ipxe",
    },
  ],
  [
    "set-node n1 --group a --no-group --group b --image x --no-image",
    `PATCH ${nodes}`,
    { range: "n1", groups: ["b"], image: null },
  ],
  [
    "set-node n1 --setting bonds.bond0.ports=eth0,eth1 --unset vlans",
    `PATCH ${nodes}`,
    {
      range: "n1",
      settingEdits: [
        { op: "unset", path: ["vlans"] },
        { op: "set", path: ["bonds", "bond0", "ports"], value: ["eth0", "eth1"] },
      ],
    },
  ],
  ["remove-node all,!n1", `DELETE ${nodes}`, { range: "all,!n1" }],
  ["remove-node n1 --force --dry-run", `DELETE ${nodes}`, { range: "n1", force: true, dryRun: true }],
  [
    "add-group gpu --image debian-13 --kernel-argument quiet --loader grub --group rack1,site1 --setting root=ram",
    "POST /api/v1/groups",
    {
      name: "gpu",
      image: "debian-13",
      kernelArguments: ["quiet"],
      loader: "grub",
      groups: ["rack1", "site1"],
      settingEdits: [{ op: "set", path: ["root"], value: "ram" }],
    },
  ],
  [
    "set-group gpu --no-image --no-kernel-argument --no-loader --no-group --no-option --unset root -n",
    `PATCH ${group}`,
    {
      name: "gpu",
      image: null,
      kernelArguments: [],
      loader: null,
      groups: [],
      options: [],
      settingEdits: [{ op: "unset", path: ["root"] }],
      dryRun: true,
    },
  ],
  ["remove-group gpu --dry-run", `DELETE ${group}`, { name: "gpu", dryRun: true }],
  [
    "promote-image debian-13:canary --dry-run",
    "POST /api/v1/images/promote",
    { reference: "debian-13:canary", dryRun: true },
  ],
  [
    "promote-image debian-13@v --tag canary",
    "POST /api/v1/images/promote",
    { reference: "debian-13@v", tag: "canary" },
  ],
  ["rollback-image debian-13", "POST /api/v1/images/rollback", { name: "debian-13" }],
  [
    "remove-image debian-13:canary --architecture arm64",
    "DELETE /api/v1/images/:reference",
    { reference: "debian-13:canary", architecture: "arm64" },
  ],
  ["collect-images debian-13 --keep 0", "POST /api/v1/images/collect", { name: "debian-13", keep: 0 }],
  ["collect-images", "POST /api/v1/images/collect", {}],
];

describe("commands that change something", { concurrency: 2 }, () => {
  for (const [command, route, fields] of requests) {
    it(command, async (context) => {
      const common = { dryRun: false, changed: ["n1"], lines: [] };
      const isImage = route.includes("/images");
      const printed = isImage ? { ...common, freedBytes: 0 } : changed(common);
      const head = await fakeHead(context, { [route]: printed });
      const { status, stdout, stderr } = await provisionOrThrow([
        ...command.split(" "),
        "--json",
        "--config",
        head.config,
      ]);
      assert.deepEqual(head.requests, [{ route, fields }]);
      assert.deepEqual([status, JSON.parse(stdout), stderr], [0, printed, ""]);
    });
  }

  it("syntax errors and the errors of a dry run are reported together, at their flags", async (context) => {
    const errors = [
      { path: ["macs", "1"], message: "0 values for 1 node" },
      {
        path: ["node", "n2", "macs", "0"],
        message: "MAC 52:54:00:00:00:01 is already used by n1",
        reason: { code: "already-used", value: "MAC 52:54:00:00:00:01", owner: "n1" },
      },
    ];
    const refusal = new AppError("invalid", "cannot add n2", {
      errors,
      reason: { code: "invalid-values" },
    });
    const head = await fakeHead(context, { "POST /api/v1/nodes": refusal });
    const words = ["add-node", "n2", "--mac", "52:54:00:00:00:01", "--mac", "x", "--config", head.config];
    const { status, stderr } = await provision(words);
    assert.deepEqual(
      head.requests.map(({ fields }) => fields),
      [{ range: "n2", macs: [["52:54:00:00:00:01"], []], dryRun: true }],
    );
    assert.equal(
      stderr,
      "provision: cannot add n2\n" +
        '  --mac: "x" is not a MAC address such as 52:54:00:12:34:56\n' +
        "  --mac: MAC 52:54:00:00:00:01 of n2 is already used by n1\n",
    );
    assert.equal(status, 2);
  });

  it("an image command prints each change and the space that it frees", async (context) => {
    const answer = {
      dryRun: true,
      lines: ["debian-13@v"],
      changed: ["debian-13@v"],
      freedBytes: 380 * 1024 * 1024,
    };
    const head = await fakeHead(context, { "POST /api/v1/images/collect": answer });
    const { stdout } = await provisionOrThrow(["collect-images", "--dry-run", "--config", head.config]);
    assert.equal(stdout, "would remove: debian-13@v\nwould free 380 MiB\n");
  });

  it("the changed names are printed as a range", async (context) => {
    const lines = ["n001: added 10.9.0.2", "n002: added 10.9.0.3"];
    const answer = changed({ changed: ["n001", "n002"], unchanged: ["n007"], lines });
    const head = await fakeHead(context, { "POST /api/v1/nodes": answer });
    const words = ["add-node", "n[001-002],n007", "--config", head.config];
    const people = await provisionOrThrow(words);
    assert.equal(
      people.stdout,
      "n001: added 10.9.0.2\nn002: added 10.9.0.3\nadded: n[001-002]\nunchanged: n007\n",
    );
  });

  it("a dry run prints what would change", async (context) => {
    const answer = changed({ dryRun: true, changed: ["n1"], lines: ["n1: ip 10.9.0.2"] });
    const head = await fakeHead(context, { "PATCH /api/v1/nodes": answer });
    const { stdout } = await provisionOrThrow([
      "set-node",
      "n1",
      "--ip",
      "10.9.0.2",
      "-n",
      "--config",
      head.config,
    ]);
    assert.equal(stdout, "n1: ip 10.9.0.2\nwould change: n1\n");
  });

  it("at most 50 changes are printed as text", async (context) => {
    const names = Array.from({ length: 200 }, (_, index) => `n${index}`);
    const answer = changed({ changed: names, lines: names.map((name) => `${name}: added`) });
    const head = await fakeHead(context, { "POST /api/v1/nodes": answer });
    const { stdout } = await provisionOrThrow(["add-node", "n[0-199]", "--config", head.config]);
    assert.equal(stdout.split("\n").length, 53);
    assert.match(stdout, /^… and 150 more \(--json prints them all\)\nadded: n\[0-199\]$/m);
  });

  it("a partial failure is printed once for each reason, with exit status 1", async (context) => {
    const busy = { message: "is up", reason: { code: "node-is-up" } };
    const failed = [
      ...["n012", "n044"].map((name) => ({ name, ...busy })),
      { name: "n050", message: "another reason", reason: { code: "other" } },
      ...["n045", "n046"].map((name) => ({ name, ...busy })),
    ];
    const answer = changed({ changed: ["n001"], failed });
    const head = await fakeHead(context, { "DELETE /api/v1/nodes": answer });
    const { status, stdout, stderr } = await provision(["remove-node", "all", "--config", head.config]);
    assert.equal(stdout, "removed: n001\n");
    assert.equal(
      stderr,
      "failed: n[012,044-046]: is up: shut it down first, or use --force\nfailed: n050: another reason\n",
    );
    assert.equal(status, 1);
  });

  it("set-node and set-group without a flag are usage errors and send no request", async (context) => {
    const head = await fakeHead(context, {});
    for (const words of [
      ["set-node", "n1"],
      ["set-group", "compute", "--dry-run"],
    ]) {
      const { status, stderr } = await provision([...words, "--config", head.config]);
      assert.equal(
        stderr,
        `provision: nothing to change: specify at least one option\ntry: provision help ${words[0]}\n`,
      );
      assert.equal(status, 2);
    }
    assert.deepEqual(head.requests, []);
  });

  it("remove-image with an empty argument is a usage error", () =>
    assert.rejects(provisionOrThrow(["remove-image", ""]), { code: "invalid" }));

  it("--from-discovered rejects a range as its value", async () => {
    const { status, stderr } = await provision(["add-node", "--from-discovered", "n1"]);
    assert.match(stderr, /Expected MAC addresses\. Put the node names before this option/);
    assert.equal(status, 2);
  });
});

describe("errors from the head", { concurrency: 2 }, () => {
  const cases = [
    { code: "invalid", exit: 2 },
    { code: "not-found", exit: 1 },
    { code: "conflict", exit: 1 },
    { code: "unavailable", exit: 1 },
    { code: "internal", exit: 1 },
  ] as const;
  for (const { code, exit } of cases) {
    it(`${code}: prints one line per error and the hint, with exit status ${exit}`, async (context) => {
      const errors = [
        { path: ["ip"], message: "10.9.0.201 lies in the pool" },
        { path: ["macs", "0"], message: "52:54:00:00:00:01 is n001's" },
      ];
      const refusal = new AppError(code, "2 values are wrong", { errors, hint: "provision list-nodes" });
      const head = await fakeHead(context, { "POST /api/v1/nodes": refusal });
      const { status, stdout, stderr } = await provision(["add-node", "n1", "--config", head.config]);
      assert.equal(stdout, "");
      assert.equal(
        stderr,
        "provision: 2 values are wrong\n" +
          "  --mac: 52:54:00:00:00:01 is n001's\n" +
          "  --ip: 10.9.0.201 lies in the pool\n" +
          "try: provision list-nodes\n",
      );
      assert.equal(status, exit);
    });
  }

  it("a malformed range is shown with a caret", async (context) => {
    const refusal = new AppError(
      "invalid",
      'malformed node range: expected a number, found "]" at character 3',
      {
        errors: [{ path: ["range"], message: "n[]\n  ^" }],
        hint: "provision help ranges",
      },
    );
    const head = await fakeHead(context, { "GET /api/v1/brief-nodes": refusal });
    const { status, stderr } = await provision(["list-nodes", "n[]", "--config", head.config]);
    assert.equal(
      stderr,
      'provision: malformed node range: expected a number, found "]" at character 3\n' +
        "    n[]\n" +
        "      ^\n" +
        "try: provision help ranges\n",
    );
    assert.equal(status, 2);
  });

  it("a response in an unknown format is an error without a stack trace", async (context) => {
    const head = await fakeHead(context, {
      "GET /api/v1/brief-nodes": new Unchecked((response) => response.status(502).json({ surprise: true })),
    });
    const { status, stderr } = await provision(["list-nodes", "--config", head.config]);
    assert.equal(stderr, 'provision: unexpected response from the head (HTTP 502): {"surprise":true}\n');
    assert.equal(status, 1);
  });

  it("PROVISION_DEBUG=1 prints the stack trace", async (context) => {
    const head = await fakeHead(context, { "GET /api/v1/brief-nodes": new AppError("conflict", "refused") });
    const env = { PROVISION_DEBUG: "1" };
    const { stderr } = await provision(["list-nodes", "--config", head.config], env);
    assert.match(stderr, /\n {4}at .*client\.ts/);
  });
});
