import { knownHostsFile } from "../../../../common/secrets.ts";
import type { OverlayFile } from "./overlay-file.ts";
import type { NodeView, OverlayInput } from "./view.ts";

type Row = {
  path: string;
  /** `templates/node/<template>.hbs`. */
  template: string;
  /**
   * Whether a file of the site may replace it. `never` also needs a line in `reservedFile`. With `instead`, the site's file must have
   * `replacesGenerated`, and the refusal names this way to add to the generated one.
   */
  replace: "freely" | "never" | { instead: string };
  /** Default 0644; 0600 where secret. */
  mode?: number;
  secret?: true;
  /** The same for every node (ClusterFiles): its template sees `head`, `domain` and `nodes` alone. */
  common?: true;
  /** Absent: every node has it. */
  when?: (view: NodeView, input: OverlayInput) => boolean;
} & Pick<OverlayFile, "live">;

const forUsers = {
  live: true,
  when: (_view: NodeView, input: OverlayInput) => input.accounts === true,
} as const;

/** The rendered files. The keys and the agent are not rendered: they are what they are. */
export const rows: readonly Row[] = [
  { path: "/etc/hostname", template: "hostname", replace: "never" },
  {
    path: "/etc/hosts",
    template: "hosts",
    replace: { instead: "add a name with the setting hosts.NAME=ADDRESS" },
    common: true,
    live: true,
  },
  { path: "/etc/machine-id", template: "machine-id", replace: "never", mode: 0o444 },
  { path: "/etc/fstab", template: "fstab", replace: "never" },
  {
    path: "/etc/resolv.conf",
    template: "resolv.conf",
    replace: "freely",
    live: true,
    when: ({ dns }) => dns.length > 0,
  },
  {
    path: knownHostsFile,
    template: "ssh_known_hosts",
    replace: { instead: `add the key of another host in the file ${knownHostsFile}2` },
    common: true,
    live: true,
  },
  {
    path: "/etc/ssh/ssh_config.d/provision-users.conf",
    template: "ssh-users.conf",
    replace: { instead: "add options in another file of /etc/ssh/ssh_config.d" },
    ...forUsers,
  },
  {
    path: "/etc/ssh/shosts.equiv",
    template: "shosts.equiv",
    replace: { instead: `add a host in the file /etc/hosts.equiv, and its key in ${knownHostsFile}2` },
    common: true,
    ...forUsers,
  },
  {
    path: "/root/.ssh/authorized_keys",
    template: "authorized_keys",
    replace: { instead: "add a key to authorizedKeys in the head's configuration" },
    mode: 0o600,
    live: true,
  },
  { path: "/etc/provision/agent.json", template: "agent.json", replace: "never", secret: true },
];

/** The node adds the head's accounts to these files of the image, so they have no rows. */
const accountFiles = ["/etc/passwd", "/etc/group", "/etc/shadow", "/etc/gshadow"];

/** The files that a site replaces only with `replacesGenerated`, each with the right way to add to it. */
export const neededFiles: ReadonlyMap<string, string> = new Map([
  ...rows.flatMap(({ path, replace }) =>
    typeof replace === "string" ? [] : [[path, replace.instead] as const],
  ),
  ...accountFiles.map((path) => [path, "add users on the head, and system accounts in the image"] as const),
]);
