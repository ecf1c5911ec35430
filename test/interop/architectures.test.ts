import assert from "node:assert/strict";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { elfArchitecture } from "../../server/nodes/image/node-binary.ts";
import { moveTag } from "../../server/nodes/image/tags.ts";
import type { RenderResponse } from "../../server/state/model/responses/boots.ts";
import type { ImageResponse } from "../../server/state/model/responses/images.ts";
import type { NodeResponse } from "../../server/state/model/responses/nodes.ts";
import { createHeadProcess } from "../support/head/head-process.ts";
import { readFromHead } from "../support/head/head-socket.ts";
import { writeImageVersions } from "../support/images/image-versions.ts";
import { bootWithCurl } from "../support/netboot/node-requests.ts";
import { createRack } from "../support/network/netns.ts";
import { exchange, rawDhcp, rawOption } from "../support/network/raw-packets.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

const [x1, a1, a2] = ["20260101-11111111", "20260101-aaaaaaaa", "20260102-bbbbbbbb"];

/** Each node with the code that its firmware sends in DHCP option 93. */
const machines = { pc: 7, arm: 11, board: 22 } as const;
type Name = keyof typeof machines;
const macOf = (name: Name): string => `52:54:00:00:00:${String(machines[name]).padStart(2, "0")}`;

test("machines of both architectures boot from one image name", async (t) => {
  const directory = temporaryDirectory(t);
  const store = join(directory, "images");
  const rack = await createRack({ clients: [{ name: "other", address: "10.77.0.5/24" }] });
  const head = createHeadProcess(rack, directory, { nfsBackend: "none" });
  t.after(async () => {
    await head.stop("SIGKILL");
    await rack.dispose();
  });
  // One client makes the requests of all nodes.
  appendFileSync(head.config, "boot: { natAddresses: [10.77.0.5] }\n");
  const publish = (version: string, architecture: string): void => {
    writeImageVersions(store, [version], architecture);
    moveTag(store, "debian-13", { atMs: Date.now(), tag: "current", version });
  };
  publish(x1, "amd64");
  await head.start();
  const read = <T>(path: string): Promise<T> => readFromHead<T>(join(directory, "api.sock"), path);
  const curl = async (...words: string[]): Promise<string> =>
    (await rack.exec(rack.client("other"), ["curl", "-fsS", "--noproxy", "*", "-m", "100", ...words])).stdout;
  const scriptOf = (name: Name): Promise<string> =>
    curl(`http://10.77.0.1:8080/boot/${macOf(name).replaceAll(":", "-")}/script.ipxe`);
  const urlIn = (script: string, file: string): string =>
    new RegExp(`http\\S+/${file}\\b`).exec(script)?.[0] ?? "";
  const overlayOf = async (script: string): Promise<Buffer> => {
    await bootWithCurl(curl, script, join(directory, "overlay"));
    return readFileSync(join(directory, "overlay"));
  };
  for (const [name, code] of Object.entries(machines) as [Name, number][]) {
    assert.equal((await head.provision("add-node", name, "--mac", macOf(name))).exitCode, 0);
    const options = [...rawOption(53, [1]), ...rawOption(60, "PXEClient"), ...rawOption(93, [0, code])];
    await exchange(rack, "other", ["10.77.0.255", 67], [rawDhcp(macOf(name), options)]);
  }

  await t.test("why gives the command that builds the missing architecture", async () => {
    assert.match(await scriptOf("arm"), /built for amd64, but the machine is arm64/);
    const { stdout } = await head.provision("why", "arm");
    assert.match(stdout, /provision build-image debian-13 --architecture arm64/);
  });

  await t.test("each machine gets its version, with mexec for its architecture", async () => {
    publish(a1, "arm64");
    for (const [name, version, architecture] of [
      ["pc", x1, "amd64"],
      ["arm", a1, "arm64"],
    ] as const) {
      const script = await scriptOf(name);
      assert.match(urlIn(script, "kernel"), new RegExp(version));
      await curl(urlIn(script, "kernel"));
      const overlay = await overlayOf(script);
      const program = overlay.indexOf("\u007FELF", overlay.indexOf("usr/lib/provision/mexec\0"));
      assert.equal(elfArchitecture(overlay.subarray(program)), architecture);
    }
  });

  await t.test("a restarted head still knows the architectures and the versions in use", async () => {
    await head.stop();
    publish(a2, "arm64");
    await head.start();
    const { items: nodes } = await read<{ items: NodeResponse[] }>("/api/v1/nodes");
    const planned = Object.fromEntries(
      nodes.map((node) => [node.name, /\d{8}-\w{8}/.exec(JSON.stringify(node))?.[0]]),
    );
    assert.deepEqual(planned, { pc: x1, arm: a2, board: a2 });
    assert.match(urlIn(await scriptOf("board"), "kernel"), new RegExp(a2));
    const { items: images } = await read<{ items: ImageResponse[] }>("/api/v1/images");
    assert.deepEqual(images.find(({ version }) => version === a1)?.users.running, ["arm"]);
    assert.match((await head.provision("remove-image", `debian-13@${a1}`)).stderr, /running on arm/);
  });

  await t.test("render shows the machine's architecture, or the one that is asked for", async () => {
    const own = await read<RenderResponse>("/api/v1/nodes/arm/render");
    assert.equal(own.image, `debian-13@${a2}`);
    assert.equal(own.dhcp[0]?.client, "firmware (uefi-arm64)");
    const { stdout } = await head.provision("render", "arm", "--architecture", "amd64", "--json");
    assert.match((JSON.parse(stdout) as RenderResponse).bootScript, new RegExp(x1));
  });
});
