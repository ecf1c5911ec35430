import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import type { NodeResponse } from "../../server/state/model/responses/nodes.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { eventually, expectSuccess } from "../support/lab/boot-lab.ts";
import { stopHead } from "../support/lab/lab-root.ts";
import { privateStore } from "../support/images/private-store.ts";
import { manualLab } from "../support/manual/manual-lab.ts";
import type { Command, Result } from "../support/manual/transcript.ts";

const hardware = "--firmware bios --onboard 2xe1000 --znyx 1".split(" ");
const nodes = ["n001", "n002"];

test("cabinet.md shows the output of its commands", timeLimit(3000), async (t) => {
  const images = await privateStore("debian-13");
  const { rack, check } = await manualLab(
    t,
    [...hardware, "--nodes", "1", "--disks", "3x200MB", "--no-wait"],
    images,
  );
  const lab = async (verb: string, ...words: string[]) =>
    expectSuccess(await rack.lab(verb, ...words), [verb]);
  // The page registers the machines itself, and names the head pc1.
  await lab("power", "n001", "off");
  await lab("add", ...hardware);
  await lab("power", "n002", "off");
  await rack.json("remove-node", "all", "--force");
  await stopHead(rack);
  writeFileSync(join(rack.paths.headState, "head-name"), "pc1\n");
  await lab("head", "start");

  const waitFor = (node: string, state: string, isReached: (report: NodeResponse) => unknown) =>
    eventually(
      `${node} ${state}`,
      900,
      async () => Boolean(isReached(await rack.nodeOf(node))) || undefined,
      async () => (await rack.provision("why", node)).stdout,
    );
  const waitForBond = (node: string) =>
    waitFor(
      node,
      "has a complete bond",
      ({ phase, bonds }) => phase === "up" && bonds?.[0]?.ports.every(({ up }) => up),
    );
  /** The page's user has logged in to n001. */
  const asAda = async ({ text }: Command): Promise<Result> => {
    const { stdout, exitCode } = await rack.lab(
      "ssh",
      "n001",
      "--user",
      "ada",
      "--",
      `export LINES=12; exec 2>&1; ${text}`,
    );
    return { output: stdout, exitCode };
  };
  /** The load of the boot could otherwise keep the whole build on n001. */
  const waitForFreeSlots = () =>
    eventually("n002 has free slots", 300, async () => {
      const { members } = JSON.parse(await rack.on("n001", `mon --once --json || echo '{"members":[]}'`));
      return members.find(
        ({ name, state, freeSlots }) => name === "n002" && state === "alive" && freeSlots > 0,
      );
    });
  let build = "";

  await check("cabinet.md", {
    before: {
      "provision list-nodes": async () => {
        for (const node of nodes) await lab("power", node, "on");
        await waitFor(
          "n001",
          "has its arrays",
          ({ storage }) => storage?.arrays.filter(({ state }) => state === "clean")[1],
        );
        for (const node of nodes) await waitForBond(node);
      },
      "provision why": async () => {
        await lab("cut", "n002", "onboard/1");
        await waitFor(
          "n002",
          "has lost its first NIC",
          ({ phase, bonds }) =>
            phase === "up" && bonds?.[0]?.ports.every(({ name, up }) => up === (name !== "onboard-1")),
        );
      },
      mon: async () => {
        await lab("reconnect", "n002", "onboard/1");
        await waitForBond("n002");
        await waitForFreeSlots();
      },
      "cd primes": async () => {
        const home = join(rack.paths.home, "ada");
        await execa("cp", ["-r", join(images.files, "root/primes"), home]);
        await execa("chown", ["-R", `--reference=${home}`, home]);
        await waitForFreeSlots();
      },
    },
    varying: [
      // An emulated node can miss ARP replies, so its bond may report further failures.
      /\bup(?:, degraded)?(?= +10\.)|active \S+; \d+ failovers?|(?<=no link on ).*/g,
      /(?<=^load +3 of 3 up)[^]*?(?=^ +pc1)/gm,
      /\d\.count on n00\d|\d+ recipes? here, \d+ on other nodes?|(?<=parallelism )[\d.]+/g,
    ],
    instead: {
      useradd: async () => void (await lab("add-user", "ada")),
      mon: asAda,
      mexec: asAda,
      "cd primes": async (each) => {
        const result = await asAda(each);
        build = result.output;
        return result;
      },
    },
  });
  for (const node of nodes) assert.match(build, new RegExp(`^made .* on ${node}$`, "m"));
});
