import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fakeHead, problem, provision } from "./fake-head.ts";
import { changed } from "./fixtures.ts";
import { provisionInProcess } from "./in-process.ts";

/** Commands, and the request that a head without the routes below /api/v1 must receive. */
const requests: readonly { words: readonly string[]; method: string; url: string; body: object }[] = [
  {
    words: ["add-node", "n[1-2]"],
    method: "POST",
    url: "/api/nodes",
    body: { range: "n[1-2]" },
  },
  {
    words: (
      "add-node n[1-2] --mac 52:54:00:00:00:01+ --mac 52:54:00:00:01:01,52:54:00:00:01:02 --ip 10.9.0.2+ " +
      "--group compute,gpu --group big --image debian-13 --kernel-argument console=ttyS0,115200 " +
      "--kernel-argument quiet --dry-run"
    ).split(" "),
    method: "POST",
    url: "/api/nodes",
    body: {
      range: "n[1-2]",
      macs: ["52:54:00:00:00:01+", "52:54:00:00:01:01,52:54:00:00:01:02"],
      ip: "10.9.0.2+",
      groups: ["compute", "gpu", "big"],
      image: "debian-13",
      kernelArguments: ["console=ttyS0,115200", "quiet"],
      dryRun: true,
    },
  },
  {
    words: ["add-node", "n3", "--from-discovered"],
    method: "POST",
    url: "/api/nodes",
    body: { range: "n3", fromDiscovered: true },
  },
  {
    words: ["add-node", "n3", "--from-discovered=52:54:00:00:00:07"],
    method: "POST",
    url: "/api/nodes",
    body: { range: "n3", fromDiscovered: ["52:54:00:00:00:07"] },
  },
  {
    words: ["set-node", "n1", "--add-mac", "52:54:00:00:00:09", "--rename", "login", "-n"],
    method: "PATCH",
    url: "/api/nodes",
    body: { range: "n1", addMacs: ["52:54:00:00:00:09"], rename: "login", dryRun: true },
  },
  {
    words: ["set-node", "@compute", "--no-image", "--no-group", "--no-kernel-argument"],
    method: "PATCH",
    url: "/api/nodes",
    body: { range: "@compute", image: "", groups: [], kernelArguments: [] },
  },
  {
    words: [
      "set-node",
      "n1",
      "--mac",
      "52:54:00:00:00:09",
      "--group",
      "a,b",
      "--kernel-argument",
      "quiet",
      "--image",
      "x",
    ],
    method: "PATCH",
    url: "/api/nodes",
    body: {
      range: "n1",
      macs: ["52:54:00:00:00:09"],
      groups: ["a", "b"],
      kernelArguments: ["quiet"],
      image: "x",
    },
  },
  { words: ["remove-node", "all,!n1"], method: "DELETE", url: "/api/nodes", body: { range: "all,!n1" } },
  {
    words: ["remove-node", "n1", "--force", "--dry-run"],
    method: "DELETE",
    url: "/api/nodes",
    body: { range: "n1", force: true, dryRun: true },
  },
  {
    words: ["add-group", "compute", "--image", "debian-13", "--kernel-argument", "quiet"],
    method: "POST",
    url: "/api/groups",
    body: { name: "compute", image: "debian-13", kernelArguments: ["quiet"] },
  },
  {
    words: ["set-group", "compute", "--no-image", "--no-kernel-argument", "--dry-run"],
    method: "PATCH",
    url: "/api/groups",
    body: { name: "compute", image: "", kernelArguments: [], dryRun: true },
  },
  {
    words: ["add-node", "n1", "--loader", "grub"],
    method: "POST",
    url: "/api/nodes",
    body: { range: "n1", loader: "grub" },
  },
  {
    words: ["set-node", "@compute", "--loader", "ipxe"],
    method: "PATCH",
    url: "/api/nodes",
    body: { range: "@compute", loader: "ipxe" },
  },
  {
    words: ["set-node", "n1", "--no-loader"],
    method: "PATCH",
    url: "/api/nodes",
    body: { range: "n1", loader: "" },
  },
  {
    words: ["add-group", "uefi", "--loader", "grub"],
    method: "POST",
    url: "/api/groups",
    body: { name: "uefi", loader: "grub" },
  },
  {
    words: ["set-group", "uefi", "--no-loader"],
    method: "PATCH",
    url: "/api/groups",
    body: { name: "uefi", loader: "" },
  },
  {
    words: "set-node n1 --setting bonds.bond0.ports=eth0,eth1 --setting root=ram --unset vlans".split(" "),
    method: "PATCH",
    url: "/api/nodes",
    body: { range: "n1", settings: ["bonds.bond0.ports=eth0,eth1", "root=ram"], unset: ["vlans"] },
  },
  {
    words: ["add-node", "n1", "--setting", "root=ram"],
    method: "POST",
    url: "/api/nodes",
    body: { range: "n1", settings: ["root=ram"] },
  },
  {
    words: ["add-group", "compute", "--group", "rack1,site1", "--setting", "root=ram"],
    method: "POST",
    url: "/api/groups",
    body: { name: "compute", groups: ["rack1", "site1"], settings: ["root=ram"] },
  },
  {
    words: ["set-group", "compute", "--no-group", "--unset", "root"],
    method: "PATCH",
    url: "/api/groups",
    body: { name: "compute", groups: [], unset: ["root"] },
  },
  {
    words: ["remove-group", "compute", "--dry-run"],
    method: "DELETE",
    url: "/api/groups",
    body: { name: "compute", dryRun: true },
  },
  {
    words: ["promote-image", "debian-13:canary", "--dry-run"],
    method: "POST",
    url: "/api/images/promote",
    body: { reference: "debian-13:canary", dryRun: true },
  },
  {
    words: ["promote-image", "debian-13@20261122-3f9a1c04", "--tag", "canary"],
    method: "POST",
    url: "/api/images/promote",
    body: { reference: "debian-13@20261122-3f9a1c04", tag: "canary" },
  },
  {
    words: ["rollback-image", "debian-13"],
    method: "POST",
    url: "/api/images/rollback",
    body: { name: "debian-13" },
  },
  {
    words: ["remove-image", "debian-13:canary"],
    method: "DELETE",
    url: "/api/images",
    body: { reference: "debian-13:canary" },
  },
  {
    words: ["collect-images", "debian-13", "--keep", "0"],
    method: "POST",
    url: "/api/images/collect",
    body: { name: "debian-13", keep: 0 },
  },
  { words: ["collect-images"], method: "POST", url: "/api/images/collect", body: {} },
];

const typedRequests: readonly { command: string; route: string; body: object }[] = [
  {
    command: "add-node n[1-2] --mac 52-54-00-00-00-0A+ --ip 10.9.0.2,10.9.0.9 --option ntp-servers=10.9.0.1",
    route: "POST /api/v1/nodes",
    body: {
      range: "n[1-2]",
      macs: [{ start: "52:54:00:00:00:0a" }],
      ip: ["10.9.0.2", "10.9.0.9"],
      options: [{ code: 42, hex: "0a090001" }],
    },
  },
  {
    command: "set-node n1 --no-image --no-uuid --setting bonds.bond0.ports=eth0,eth1 --unset vlans",
    route: "PATCH /api/v1/nodes",
    body: {
      range: "n1",
      image: null,
      uuid: null,
      settingEdits: [
        { op: "unset", path: ["vlans"] },
        { op: "set", path: ["bonds", "bond0", "ports"], value: ["eth0", "eth1"] },
      ],
    },
  },
  {
    command: "add-group gpu --loader grub",
    route: "POST /api/v1/groups",
    body: { name: "gpu", loader: "grub" },
  },
  {
    command: "set-group gpu --no-loader",
    route: "PATCH /api/v1/groups/gpu",
    body: { loader: null },
  },
];

describe("changing commands", { concurrency: 2 }, () => {
  for (const { words, method, url, body } of requests) {
    it(words.join(" "), async (context) => {
      const name = `${method} ${url}` === "PATCH /api/groups" ? `/${words[1]}` : "";
      const typedRoute = `${method} ${url.replace("/api/", "/api/v1/")}${name}`;
      const head = await fakeHead(context, {
        [typedRoute]: problem(404, { code: "not-found", message: `there is no ${typedRoute}`, faults: [] }),
        [`${method} ${url}`]: { ...changed({ changed: ["n1"] }), freedBytes: 0 },
      });
      const { status, stderr } = await provisionInProcess([...words, "--config", head.config]);
      const received = head.requests.filter((request) => `${request.method} ${request.url}` !== typedRoute);
      assert.deepEqual(received, [{ method, url, body }]);
      assert.equal(stderr, "");
      assert.equal(status, 0);
    });
  }

  for (const { command, route, body } of typedRequests) {
    it(`send a typed request: ${command}`, async (context) => {
      const answer = changed({ changed: ["n1"] });
      const head = await fakeHead(context, { [route]: { ...answer, changes: [] } });
      const { status, stdout } = await provisionInProcess([
        ...command.split(" "),
        "--json",
        "--config",
        head.config,
      ]);
      const [method, url] = route.split(" ");
      assert.deepEqual(head.requests, [{ method, url, body }]);
      assert.deepEqual([status, JSON.parse(stdout)], [0, answer]);
    });
  }

  it("report syntax errors together with the errors of a dry run, at their flags", async (context) => {
    const errors = [
      { path: ["macs", "1"], message: "0 values for 1 node" },
      {
        path: ["node", "n2", "macs", "0"],
        message: "MAC 52:54:00:00:00:01 is already used by n1",
        reason: { code: "already-used", value: "MAC 52:54:00:00:00:01", owner: "n1" },
      },
    ];
    const refusal = problem(400, {
      code: "invalid",
      detail: "cannot add n2",
      reason: { code: "invalid-values" },
      errors,
    });
    const head = await fakeHead(context, { "POST /api/v1/nodes": refusal });
    const words = ["add-node", "n2", "--mac", "52:54:00:00:00:01", "--mac", "x", "--config", head.config];
    const { status, stderr } = await provision(words);
    assert.deepEqual(
      head.requests.map(({ body }) => body),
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

  it("of images print each change, and what it has freed", async (context) => {
    const answer = {
      dryRun: true,
      lines: ["debian-13@v"],
      changed: ["debian-13@v"],
      freedBytes: 380 * 1024 * 1024,
    };
    const head = await fakeHead(context, { "POST /api/images/collect": answer });
    const { stdout } = await provisionInProcess(["collect-images", "--dry-run", "--config", head.config]);
    assert.equal(stdout, "would remove: debian-13@v\nwould free 380 MiB\n");
  });

  it("print what was done, folded", async (context) => {
    const lines = ["n001: added 10.9.0.2", "n002: added 10.9.0.3"];
    const answer = changed({ changed: ["n001", "n002"], unchanged: ["n007"], lines });
    const head = await fakeHead(context, { "POST /api/v1/nodes": answer });
    const words = ["add-node", "n[001-002],n007", "--config", head.config];
    const people = await provisionInProcess(words);
    assert.equal(
      people.stdout,
      "n001: added 10.9.0.2\nn002: added 10.9.0.3\nadded: n[001-002]\nunchanged: n007\n",
    );
    const program = await provisionInProcess([...words, "--json"]);
    assert.deepEqual(JSON.parse(program.stdout), answer);
  });

  it("say of a dry run that it is one", async (context) => {
    const answer = changed({ dryRun: true, changed: ["n1"], lines: ["n1: ip 10.9.0.2"] });
    const head = await fakeHead(context, { "PATCH /api/v1/nodes": answer });
    const { stdout } = await provisionInProcess([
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

  it("do not flood the terminal", async (context) => {
    const names = Array.from({ length: 200 }, (_, index) => `n${index}`);
    const answer = changed({ changed: names, lines: names.map((name) => `${name}: added`) });
    const head = await fakeHead(context, { "POST /api/v1/nodes": answer });
    const { stdout } = await provisionInProcess(["add-node", "n[0-199]", "--config", head.config]);
    assert.equal(stdout.split("\n").length, 53);
    assert.match(stdout, /^… and 150 more \(--json prints them all\)\nadded: n\[0-199\]$/m);
  });

  it("tell of a partial failure, once for each reason, and fail", async (context) => {
    const busy = "it is up";
    const failed = [
      { name: "n012", message: busy },
      { name: "n044", message: busy },
      { name: "n050", message: "a reason of its own" },
      { name: "n045", message: busy },
      { name: "n046", message: busy },
    ];
    const answer = changed({ changed: ["n001"], failed });
    const head = await fakeHead(context, { "DELETE /api/nodes": answer });
    const { status, stdout, stderr } = await provision(["remove-node", "all", "--config", head.config]);
    assert.equal(stdout, "removed: n001\n");
    assert.equal(stderr, "failed: n[012,044-046]: it is up\nfailed: n050: a reason of its own\n");
    assert.equal(status, 1);
  });

  it("set-node and set-group without anything to change are wrong usage, and ask nobody", async (context) => {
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

  it("--from-discovered does not swallow the range", async () => {
    const { status, stderr } = await provision(["add-node", "--from-discovered", "n1"]);
    assert.match(stderr, /Expected MAC addresses\. Put the node names before this option/);
    assert.equal(status, 2);
  });
});

describe("refusals of the head", { concurrency: 2 }, () => {
  const cases = [
    { code: "invalid", http: 400, exit: 2 },
    { code: "not-found", http: 404, exit: 1 },
    { code: "conflict", http: 409, exit: 1 },
    { code: "unavailable", http: 503, exit: 1 },
    { code: "internal", http: 500, exit: 1 },
  ];
  for (const { code, http, exit } of cases) {
    it(`${code}: every fault on a line, the hint, exit status ${exit}`, async (context) => {
      const answer = {
        code,
        message: "2 values are wrong",
        faults: [
          { place: "--ip", message: "10.9.0.201 lies in the pool" },
          { place: "--mac", message: "52:54:00:00:00:01 is n001's" },
        ],
        hint: "provision list-nodes",
      };
      const head = await fakeHead(context, { "POST /api/v1/nodes": problem(http, answer) });
      const { status, stdout, stderr } = await provision(["add-node", "n1", "--config", head.config]);
      assert.equal(stdout, "");
      assert.equal(
        stderr,
        "provision: 2 values are wrong\n" +
          "  --ip: 10.9.0.201 lies in the pool\n" +
          "  --mac: 52:54:00:00:00:01 is n001's\n" +
          "try: provision list-nodes\n",
      );
      assert.equal(status, exit);
    });
  }

  it("a malformed range is shown with a caret", async (context) => {
    const answer = {
      code: "invalid",
      message: 'malformed node range: expected a number, found "]" at character 3',
      faults: [{ place: "range", message: "n[]\n  ^" }],
      hint: "provision help ranges",
    };
    const head = await fakeHead(context, { "GET /api/nodes": problem(400, answer) });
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

  it("an answer that is none of ours is a failure, without a stack", async (context) => {
    const head = await fakeHead(context, { "GET /api/nodes": problem(502, { surprise: true }) });
    const { status, stderr } = await provision(["list-nodes", "--config", head.config]);
    assert.equal(stderr, 'provision: unexpected response from the head (HTTP 502): {"surprise":true}\n');
    assert.equal(status, 1);
  });

  it("a stack only for debugging", async (context) => {
    const head = await fakeHead(context, {});
    const env = { PROVISION_DEBUG: "1" };
    const { stderr } = await provision(["list-nodes", "--config", head.config], { env });
    assert.match(stderr, /\n {4}at .*client\.ts/);
  });
});
