import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { execa } from "execa";
import type { Rack } from "../network/netns.ts";
import { temporaryDirectory } from "../general/temporary.ts";
import { until } from "../general/until.ts";

const address = "10.77.0.254";

/**
 * Runs NFS-Ganesha on the switch of a pair's rack. `mounting` returns a command that runs its arguments with the export at a path.
 * Each such command has its own client and mount namespace.
 */
export async function startFileServer(
  t: TestContext,
  rack: Rack,
): Promise<{ exported: string; mounting: (path: string) => string[] }> {
  const directory = temporaryDirectory(t);
  const [exported, config, client] = ["export", "ganesha.conf", "nfs-mount"].map((name) =>
    join(directory, name),
  ) as [string, string, string];
  mkdirSync(exported);
  writeFileSync(
    config,
    `NFS_CORE_PARAM { Protocols = 3; Bind_addr = ${address}; Enable_NLM = false; Enable_RQUOTA = false; }
NFS_KRB5 { Active_krb5 = false; }
NFSv4 { Graceless = true; RecoveryRoot = "${directory}"; }
EXPORT { Export_Id = 1; Path = "${exported}"; Protocols = 3; Access_Type = RW; Squash = No_Root_Squash; FSAL { Name = VFS; } }
`,
  );
  // rpcbind's socket has a fixed path.
  const serve =
    'mount -t tmpfs none /run && mkdir /run/rpcbind && rpcbind && exec ganesha.nfsd -F -f "$0" -L "$0.log" -p /run/pid';
  rack.spawn(rack.head, ["sh", "-c", serve, config], { stdio: "ignore" });
  const source = join(import.meta.dirname, "../nfs-mount.c");
  await execa("cc", ["-std=gnu2x", "-I/usr/include/fuse3", "-o", client, source, "-lfuse3", "-lnfs"]);
  const url = `nfs://${address}${exported}`;
  await until(
    "the file server",
    async () => (await rack.exec(rack.head, ["nfs-ls", url], { reject: false })).exitCode === 0,
  );
  return {
    exported,
    mounting: (path) => ["sh", "-c", '"$0" "$1" "$2" && shift 2 && exec "$@"', client, url, path],
  };
}
