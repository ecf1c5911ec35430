import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { briefNodeResponse } from "../../../server/admin/use-cases/node-responses.ts";
import { fakeHead, page } from "./fake-head.ts";
import { provision, provisionOrThrow } from "./in-process.ts";
import { event, image, lease, newNode, render, status, upNode, why } from "./fixtures.ts";

const nodes = { nodes: [upNode, newNode] };
const machines = {
  machines: [
    {
      mac: "52:54:00:00:00:07",
      firstSeenMs: 0,
      lastSeenMs: Date.now(),
      firmware: "bios",
      vendorClass: "PXE\u001B[31mClient",
    },
  ],
};
const groups = [
  {
    name: "compute",
    image: "debian-13",
    kernelArguments: ["quiet"],
    groups: ["rack1"],
    settings: { bonds: { bond0: null, bond1: { ports: ["eth0", "eth1"], options: { miimon: 50 } } } },
    options: [{ code: 224, name: "224", value: "text:x" }],
  },
  { name: "rack1", kernelArguments: [], options: [] },
];
const origins = {
  name: "n001",
  values: [
    { place: "bonds.bond0.mode", value: "802.3ad", text: "802.3ad", from: "group compute > rack1" },
    { place: "files./etc/motd.content", value: "a\nb", text: "a\nb", from: "node" },
  ],
};
const events = [event(1, "n001", "is up"), event(2, "n001", "is up again")];
const answers = {
  "GET /api/v1/nodes": page(...nodes.nodes),
  "GET /api/v1/brief-nodes": page(...nodes.nodes.map(briefNodeResponse)),
  "GET /api/v1/groups": page(...groups),
  "GET /api/v1/origins": page(origins),
  "GET /api/v1/leases": page(lease),
  "GET /api/v1/discovered": page(...machines.machines),
  "GET /api/v1/discovered-bmcs": page(),
  "GET /api/v1/images": page(image),
  "GET /api/v1/unreadable-images": page(),
  "GET /api/v1/events": { items: events.toReversed() },
  "GET /api/v1/why/:subject": why,
  "GET /api/v1/nodes/:name/render": render,
  "GET /api/v1/status": status,
};

/** Commands, each with its JSON output and parts of its text output. */
const cases: readonly { words: string[]; json: unknown; text: readonly (string | RegExp)[] }[] = [
  {
    words: ["list-nodes"],
    json: nodes,
    text: [
      /^NAME +PHASE +IP +MAC +GROUPS +IMAGE +CPU +MEMORY +NICS +IDENTITY +JOBS +HEARTBEAT$/m,
      /^n001 +up +10\.9\.0\.2 +52:54:00:00:00:01,52:54:00:00:01:01 +compute,gpu +debian-13@20261122-3f9a1c04 +4 × Test CPU +512 MiB +ens3,ens4- +- +at most 4 +\d+ (?:s|min) ago$/m,
      /^n002 +new +10\.9\.0\.3 +- +- +debian-13 +- +- +- +- +- +-$/m,
    ],
  },
  {
    words: ["show-node", "n001"],
    json: nodes,
    text: [
      /^name +n001$/m,
      /^phase +up, since 1 h ago \(\d{4}-/m,
      /^added +.*\(2026-11-22 12:00:00\)$/m,
      /^mac addresses +52:54:00:00:00:01\n +52:54:00:00:01:01$/m,
      /^image +debian-13@20261122-3f9a1c04 \(site\)\nloader +grub \(group compute\)$/m,
      /^jobs +2 remote jobs running; limit: 4 remote jobs$/m,
      /^uuid +0a0b0c0d-0000-0000-0000-000000000001\nclient identifiers +01:52:54:00:00:00:01\nswitch port +sw1\/ge-0\/0\/1$/m,
      /^dhcp options +ntp-servers=10\.9\.0\.1, 10\.9\.0\.9$/m,
      /^processor +Test CPU, 2400 MHz; 1 socket, 2 cores, 4 threads$/m,
      /^network interfaces +ens3 .*virtio_net  link up 1000 Mbit\/s  0000:00:03\.0  1af4:1000\n +ens4 .*no link  card port 2$/m,
      /^disks +vda  16\.8 GiB  rotational  SCSI disk/m,
      /^load +0\.50 0\.25 0\.13 over 1, 5, 15 min; 2 runnable; CPU 42 % busy$/m,
      "ssh-ed25519 AAAAC3Nz n001",
    ],
  },
  {
    words: ["list-groups"],
    json: { groups },
    text: [
      /^NAME +COUNT +NODES +PARENTS +IMAGE +LOADER +KERNEL ARGUMENTS +DHCP OPTIONS$/m,
      /^compute +1 +n001 +rack1 +debian-13 +- +quiet +224=text:x$/m,
    ],
  },
  {
    words: ["show-group", "rack1"],
    json: groups[1],
    text: [/^name +rack1\nnodes +n001\ninherits from +none$/m, /^settings +none$/m],
  },
  {
    words: ["show-group", "compute"],
    json: groups[0],
    text: [
      /^nodes +n001\ninherits from +rack1\nimage +debian-13$/m,
      /^settings +bonds\.bond1\.ports=eth0,eth1\n +bonds\.bond1\.options\.miimon=50\n +bonds\.bond0=null$/m,
    ],
  },
  {
    words: ["show-node", "n001", "--origins"],
    json: { nodes: [origins] },
    text: [
      /^n001\nPATH +VALUE +FROM$/m,
      /^bonds\.bond0\.mode +802\.3ad +group compute > rack1$/m,
      /^files\.\/etc\/motd\.content +a … \(3 characters\) +node$/m,
    ],
  },
  {
    words: ["list-leases"],
    json: { leases: [lease] },
    text: [/^10\.9\.0\.201 +52:54:00:00:00:07 +- +pool +bound +printer +in 5\d min$/m],
  },
  {
    words: ["list-discovered"],
    json: machines,
    text: [/^52:54:00:00:00:07 +bios +- +PXE\\u001b\[31mClient +\d+ d ago +\d+ (?:s|min) ago$/m],
  },
  {
    words: ["list-images"],
    json: { images: [image], unreadable: [] },
    text: [
      /^debian-13@20261122-3f9a1c04 +current +amd64 +6\.12\.48\+deb13-amd64 +380 MiB +200 MiB +2 h ago +site @compute n\[001-002\] running: n001$/m,
    ],
  },
  {
    words: ["events"],
    json: { events },
    text: [/^2026-11-22 12:00:01  n001 +up +is up\n2026-11-22 12:00:02  n001 +up +is up again\n$/],
  },
  {
    words: ["why", "n001"],
    json: why,
    text: [
      /^n001 stopped after its kernel was sent, 40 s ago\n\nSTEP /,
      /^kernel +done +2026-11-22 12:00:04 +\+4\.2 +12\.0 MiB +1\.5 s +vmlinuz by http$/m,
      /^initrd +missing +- +- +- +- +never asked for$/m,
      "Findings:\n  the initrd /images/initrd is missing",
      "Try:\n  provision build-image debian-13 --force",
    ],
  },
  {
    words: ["render", "n001"],
    json: render,
    text: [
      "== n001: image\ndebian-13@20261122-3f9a1c04\n",
      "== DHCP options for bios firmware\nboot file  undionly.kpxe\nhost name  n001\n",
      "== boot script\n#!ipxe\nkernel vmlinuz\nboot\n\n",
      "== kernel arguments\nroot=nfs4:10.9.0.1:/node:ro ip=dhcp\n",
      "== file /etc/hostname  0644  5 B\nn001\n",
      "== file /etc/ssh/ssh_host_ed25519_key  0600  400 B\n(secret)\n",
      "== file /usr/lib/provision/agent.js  0644  40 KiB\n(not text)\n",
    ],
  },
  {
    words: ["status"],
    json: status,
    text: [
      /^head +running, process 4711, started \d+/m,
      /^network +eth9, 10\.9\.0\.1 in 10\.9\.0\.0\/24, pool 10\.9\.0\.200-10\.9\.0\.250\nother network +10\.9\.2\.0\/24 on rack2, pool 10\.9\.2\.200-10\.9\.2\.250$/m,
      /^nodes +1 up, 1 new$/m,
      /^dhcp +running +port 67 on eth9 +offers 3, ignored 1$/m,
    ],
  },
];

describe("reading commands", { concurrency: 2 }, () => {
  for (const { words, json, text } of cases) {
    it(`${words.join(" ")} as text`, async (context) => {
      const head = await fakeHead(context, answers);
      const { status, stdout, stderr } = await provisionOrThrow([...words, "--config", head.config]);
      assert.equal(stderr, "");
      assert.equal(status, 0);
      for (const part of text) {
        if (typeof part === "string") assert.ok(stdout.includes(part), `${part}\nis not in\n${stdout}`);
        else assert.match(stdout, part);
      }
      assert.ok(
        !stdout.includes("\u001B"),
        "the output has no colours and no control characters from machines",
      );
    });
    it(`${words.join(" ")} --json`, async (context) => {
      const head = await fakeHead(context, answers);
      const outcome = await provisionOrThrow([...words, "--json", "--config", head.config]);
      assert.equal(outcome.status, 0, outcome.stderr);
      assert.deepEqual(JSON.parse(outcome.stdout), json);
    });
  }

  it("the range and --group become the range of the request", async (context) => {
    const head = await fakeHead(context, answers);
    await provisionOrThrow(["list-nodes", "n[1-2],!n2", "--config", head.config]);
    await provisionOrThrow(["list-nodes", "--group", "compute", "--config", head.config]);
    await provisionOrThrow(["list-nodes", "n[1-2]", "--group", "compute", "--config", head.config]);
    await provisionOrThrow(["events", "n1", "--limit", "7", "--config", head.config]);
    assert.deepEqual(
      head.requests.map(({ fields }) => fields),
      [
        { range: "n[1-2],!n2", all: true },
        { range: "@compute", all: true },
        { range: "n[1-2],!all!@compute", all: true },
        { range: "n1", limit: 7 },
      ],
    );
  });

  it("an empty list prints only a notice on standard error", async (context) => {
    const head = await fakeHead(context, {
      "GET /api/v1/brief-nodes": page(),
      "GET /api/v1/groups": page(),
      "GET /api/v1/leases": page(),
      "GET /api/v1/discovered": page(),
      "GET /api/v1/discovered-bmcs": page(),
      "GET /api/v1/images": page(),
      "GET /api/v1/unreadable-images": page(),
    });
    for (const [command, message] of [
      ["list-nodes", "no nodes yet; try: provision add-node"],
      ["list-groups", "no groups yet; try: provision add-group"],
      ["list-leases", "no DHCP leases yet"],
      ["list-discovered", "no unknown machines discovered"],
      ["list-images", "no images found; try: sudo provision build-image"],
    ] as const) {
      const { status, stdout, stderr } = await provisionOrThrow([command, "--config", head.config]);
      assert.equal(status, 0);
      assert.equal(stdout, "");
      assert.ok(stderr.startsWith(message), stderr);
    }
  });

  it("status fails when a part is being restarted or does not serve yet, and when no head runs", async (context) => {
    const nfs = { name: "nfs", state: "backing-off", detail: "died 3 times", counters: {} };
    const backing = await fakeHead(context, { "GET /api/v1/status": { ...status, parts: [nfs] } });
    const first = await provision(["status", "--config", backing.config]);
    assert.match(first.stdout, /^nfs +backing-off +died 3 times +-$/m);
    assert.equal(first.status, 1);
    const dhcp = { name: "dhcp", state: "starting", detail: "", counters: {} };
    const coming = await fakeHead(context, { "GET /api/v1/status": { ...status, parts: [dhcp] } });
    assert.equal((await provision(["status", "--config", coming.config])).status, 1);
    const stopped = await fakeHead(context, { "GET /api/v1/status": { ...status, running: false } });
    const second = await provision(["status", "--config", stopped.config]);
    assert.match(second.stdout, /^head +no head is running/m);
    assert.doesNotMatch(second.stdout, /SERVICE/);
    assert.equal(second.status, 1);
  });

  it("without a terminal, only --color always prints colours", async (context) => {
    const head = await fakeHead(context, answers);
    const always = await provision(["list-nodes", "--color", "always", "--config", head.config]);
    assert.ok(always.stdout.includes("\u001B[32mup"));
    const never = await provision(["list-nodes", "--color", "never", "--config", head.config]);
    assert.ok(!never.stdout.includes("\u001B"));
    const before = await provision(["--color", "always", "--config", head.config, "list-nodes"]);
    assert.ok(before.stdout.includes("\u001B[32mup"), "general options may also stand before the command");
  });
});
