import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import type { ServiceResponse } from "../../../server/state/model/responses/services.ts";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { readFromHead } from "../../support/head/head-socket.ts";
import { startLoad } from "../../support/frontend/open-load.ts";

const url = "http://10.77.0.1/";
const allUp = "n001:up n002:up n003:up";

/** Registers the tests of an HTTP service, for a lab with the nodes n001 to n003. */
export function frontendTests({ on, lab, provision, paths, waitForPhase }: BootLab): void {
  const service = (): Promise<ServiceResponse> => readFromHead(paths.socket, "/api/v1/services/web");
  const states = async (): Promise<string> =>
    (await service()).backends.map(({ node, state }) => `${node}:${state}`).join(" ");
  const startServer = (node: string): Promise<string> =>
    on(node, `systemd-run --unit web /usr/local/bin/node /shared/web-server.mjs ${node}`);

  async function responders(): Promise<string> {
    const curl = ["curl", "-sS", "-m", "100", "-w", "\n", `${url}?[1-30]`];
    const { stdout } = await execa("ip", ["netns", "exec", paths.namespace, ...curl]);
    return [...new Set(stdout.split("\n"))].toSorted().join(" ");
  }

  /**
   * Waits until the states are shown, and a series of requests reaches exactly these nodes. One series is not enough, because the
   * load of an emulated node is noisy: a state can change and change back while the requests run.
   */
  const waitForResponders = (wantedStates: string, nodes: string): Promise<true> =>
    eventually(
      `${wantedStates}, and only ${nodes} respond`,
      180,
      async () => ((await states()) === wantedStates && (await responders()) === nodes) || undefined,
      async () => JSON.stringify(await service()),
    );
  const waitForEveryNode = (): Promise<true> => waitForResponders(allUp, "n001 n002 n003");

  test("curl reaches a web server on each node", async () => {
    const source = readFileSync(
      join(import.meta.dirname, "../../support/frontend/web-server-driver.ts"),
      "utf8",
    );
    writeFileSync(join(paths.shared, "web-server.mjs"), stripTypeScriptTypes(source));
    await Promise.all(["n001", "n002", "n003"].map(startServer));
    const words = ["add-service", "web", "--nodes", "all", "--port", "8080", "--listen", ":80"];
    expectSuccess(await provision(...words), words);
    await waitForEveryNode();
  });

  test("a node gets no requests while a batch job takes its CPU", async () => {
    await on("n002", "systemd-run --unit batch --slice user.slice sh -c 'while :; do :; done'");
    try {
      await waitForResponders("n001:up n002:busy n003:up", "n001 n003");
    } finally {
      await on("n002", "systemctl stop batch");
    }
    await waitForEveryNode();
  });

  test("when a node is powered off under load, only its requests in flight fail", async (t) => {
    const requestsOfN003 = async (): Promise<number> => (await service()).backends[2]?.requests ?? 0;
    const before = await requestsOfN003();
    const load = startLoad(["ip", "netns", "exec", paths.namespace], { url, perSecond: 20 });
    await eventually(
      "n003 gets requests",
      120,
      async () => (await requestsOfN003()) > before + 30 || undefined,
    );
    expectSuccess(await lab("power", "n003", "off"), ["lab power"]);
    const offAtMs = Date.now();
    await eventually("n003 is down", 120, async () => (await states()).endsWith("n003:down") || undefined);
    const { sent, failures } = await load.finish();
    t.diagnostic(`${failures.length} of ${sent} requests failed`);
    assert.deepEqual(
      failures.filter(({ sentAtMs }) => sentAtMs > offAtMs),
      [],
    );
  });

  test("the node returns to the service after its next boot", async () => {
    expectSuccess(await lab("power", "n003", "on"), ["lab power"]);
    await waitForPhase("n003", 300, "kernel", "initrd", "overlay", "starting");
    await waitForPhase("n003", 600, "up");
    await startServer("n003");
    await waitForEveryNode();
    expectSuccess(await provision("remove-service", "web"), ["remove-service"]);
    await Promise.all(["n001", "n002", "n003"].map((node) => on(node, "systemctl stop web")));
  });
}
