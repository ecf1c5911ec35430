import { execa } from "execa";

export type ChronyOptions = {
  /** Path of chronyd. */
  program: string;
  /** The head's IPv4 address. */
  address: string;
  /** The subnets of the clients, in CIDR notation. */
  clients: readonly string[];
};

export type Chrony = {
  /** Resolves with the reason when chronyd has exited. Never rejects. */
  ended: Promise<string>;
  stop: () => Promise<void>;
};

/** Runs "$@" and terminates it when standard input closes, which it also does when the head is killed. */
const whileInputIsOpen = 'exec 3<&0; (read -r _ <&3; kill $$) >/dev/null 2>&1 & exec "$@" </dev/null 3<&-';

/**
 * Starts an instance of chronyd that only serves the system clock. It never adjusts the clock (-x) and reads no
 * configuration file, so it runs beside the program that synchronizes the head, including another chronyd.
 */
export function startChrony({ program, address, clients }: ChronyOptions): Chrony {
  // Debian's AppArmor profile allows these files only here. chronyd creates the directory of its socket.
  const files = `/run/chrony/provision-${process.pid}`;
  const directives = [
    `bindaddress ${address}`,
    ...clients.map((subnet) => `allow ${subnet}`),
    "local stratum 10",
    "cmdport 0",
    `bindcmdaddress ${files}.sock`,
    `pidfile ${files}.pid`,
  ];
  const child = execa("/bin/sh", ["-c", whileInputIsOpen, "sh", program, "-4", "-d", "-x", ...directives], {
    reject: false,
    stdout: "ignore",
    buffer: false,
  });
  let output = "";
  child.stderr.on("data", (chunk: Buffer) => (output = (output + chunk.toString()).slice(-1000)));
  const ended = child.then(({ exitCode, signal }) => {
    const lastLine = output
      .trim()
      .split("\n")
      .at(-1)
      ?.replace(/^\S+Z /, "");
    return exitCode === undefined
      ? `chronyd was killed by ${signal}`
      : `chronyd exited with status ${exitCode}: ${lastLine}`;
  });
  return {
    ended,
    stop: async () => {
      child.kill();
      await ended;
    },
  };
}
