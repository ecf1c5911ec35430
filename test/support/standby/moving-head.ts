import assert from "node:assert/strict";
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, relative } from "node:path";
import type { TestContext } from "node:test";
import {
  slurmRuntimeArea,
  stateArea,
  stateRoot,
  stateSubdirectories,
} from "../../../server/state/store/head-areas.ts";
import { survey } from "../../../server/base/os/ownership.ts";
import { ledgerFiles, runtimeFiles } from "../../../server/state/store/head-files.ts";
import { writeCertificate } from "../general/certificates.ts";
import { createHeadProcess } from "../head/head-process.ts";
import { createRack, type Rack } from "../network/netns.ts";
import { RedfishMock } from "../hardware/redfish-mock.ts";
import { until } from "../general/until.ts";

const bmcPort = "8443";

/**
 * Starts a head with API TLS, an HTTPS service, linked templates, and the node n1 with a Redfish BMC. Everything that the
 * head has is below `machine`, apart from its images.
 */
export async function movingHead(t: TestContext, imageStore: string, slurmConf?: string) {
  const outside = mkdtempSync(join(tmpdir(), "provision-move-"));
  const machine = join(outside, "machine");
  const [etc = "", git = "", ssl = "", state = "", runtime = ""] = ["etc", "git", "ssl", "state", "run"].map(
    (name) => join(machine, name),
  );
  for (const directory of [etc, git, ssl]) mkdirSync(directory, { recursive: true });
  const api = writeCertificate(ssl, "localhost");
  const web = writeCertificate(ssl, "web.test");
  const configure = (rack: Rack, directory: string) =>
    createHeadProcess(rack, directory, {
      imageStore,
      stateDirectory: state,
      sharedDirectory: join(machine, "shared"),
      loaderDirectory: "/usr/lib/ipxe",
      socket: join(runtime, "api.sock"),
      accounts: true,
      headAgent: true,
    });
  let rack = await createRack({ clients: [] });
  let head = configure(rack, etc);
  t.after(async () => {
    await head.stop();
    await rack.dispose();
    rmSync(outside, { recursive: true });
  });
  const run = async (...words: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await head.provision(...words);
    assert.equal(exitCode, 0, `${words.join(" ")}: ${stdout}${stderr}`);
    return stdout;
  };

  writeFileSync(join(git, "motd.hbs"), "Welcome to {{node.name}}\n");
  mkdirSync(join(etc, "templates"));
  symlinkSync(git, join(etc, "templates/site"));
  if (slurmConf !== undefined) writeFileSync(join(etc, "slurm.conf"), slurmConf);
  const tls = `{ certificate: ${api.certificate}, key: ${api.key} }`;
  appendFileSync(head.config, `templates: ${etc}/templates\napi: { port: 8470, tls: ${tls} }\n`);
  await head.start({ groups: true });
  writeFileSync(join(outside, "password"), RedfishMock.password);
  const bmc = ["driver=redfish", "address=127.0.0.1", `port=${bmcPort}`, "user=admin"];
  const settings = [...bmc, `password=@${outside}/password`].map((each) => `bmc.${each}`);
  const flags = [...settings, "files./etc/motd.template=site/motd"].flatMap((each) => ["--setting", each]);
  await run("add-node", "n1", "--mac", "02:00:00:00:00:01", ...flags);
  await run(
    "add-service",
    "web",
    "--nodes",
    "n1",
    "--listen",
    ":4443",
    "--port",
    "80",
    "--certificate",
    web.both,
  );
  const { secret } = JSON.parse(await run("add-token", "wall", "--role", "viewer", "--json"));

  /** Starts a BMC with the named certificate, reads the power state, and returns it with the requests that the BMC got. */
  const askBmc = async (certificate: string): Promise<{ output: string; requests: string }> => {
    const pem = join(outside, `${certificate}.pem`);
    if (!readdirSync(outside).includes(`${certificate}.pem`)) writeCertificate(outside, certificate);
    const driver = rack.spawn(rack.head, [
      process.execPath,
      join(import.meta.dirname, "../hardware/redfish-driver.ts"),
      bmcPort,
      pem,
    ]);
    let printed = "";
    driver.stdout?.on("data", (chunk: Buffer) => (printed += chunk.toString()));
    await until("the BMC listens", () => printed.includes("listening"));
    const { stdout, stderr } = await head.provision("power", "status", "n1");
    driver.kill();
    await driver;
    return { output: stdout + stderr, requests: printed.replace("listening\n", "") };
  };
  const curl = async (...words: string[]): Promise<string> =>
    (await rack.exec(rack.head, ["curl", "-sS", "--noproxy", "*", ...words], { reject: false })).stdout;
  // The certificates must outlive the machine, because the clients trust them.
  const trusted = join(outside, "trusted.pem");
  await rack.exec(rack.head, ["sh", "-c", `cat ${api.certificate} ${web.certificate} >${trusted}`]);

  return {
    run,
    state,
    runtime,
    inHead: (argv: string[]) => rack.exec(rack.head, argv, { reject: false }),

    /** Checks the API's TLS, the service's certificate, the BMC and the linked template. */
    check: async (): Promise<void> => {
      const authorization = `Authorization: Bearer ${secret}`;
      assert.match(
        await curl("--cacert", trusted, "-H", authorization, "https://localhost:8470/api/v1/caller"),
        /"role":"viewer"/,
      );
      const resolve = ["--resolve", "web.test:4443:10.77.0.1"];
      await until("HAProxy responds with the service's certificate", async () =>
        (await curl("--cacert", trusted, ...resolve, "https://web.test:4443/")).includes("503"),
      );
      assert.match((await askBmc("first")).output, /n1 +on/);
      assert.match(await run("render", "n1"), /Welcome to n1/);
    },

    askBmc,

    /** Returns the files of the running head that the table of the head's files does not list. */
    unlistedFiles: (): string[] => {
      const ledger = ledgerFiles({ socket: join(runtime, "api.sock") }).map((path) => basename(path));
      const known = [...Object.values(runtimeFiles).flat(), ...ledger];
      return [
        ...[stateRoot(state), ...stateSubdirectories.map((name) => stateArea(join(state, name)))]
          .flatMap((area) => survey(area).foreign)
          .map((path) => relative(state, path))
          .filter((name) => !stateSubdirectories.includes(name)),
        ...survey(slurmRuntimeArea(join(runtime, "slurm"))).foreign,
        ...readdirSync(runtime)
          .filter((name) => name !== "api.sock" && !known.some((each) => each === name))
          .map((name) => relative(state, join(runtime, name))),
      ];
    },

    /** Backs up, destroys the machine and its network, restores, and starts the new head. Returns the output of `backup`. */
    move: async (): Promise<string> => {
      const backup = join(outside, "head.db");
      const output = await run("backup", backup);
      await head.stop();
      await rack.dispose();
      rack = await createRack({ clients: [] });
      head = configure(rack, etc);
      rmSync(machine, { recursive: true });
      await run("restore", backup);
      await head.start({ groups: true });
      return output;
    },
  };
}
