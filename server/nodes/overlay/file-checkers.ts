/** A program of an image that can check its own configuration without starting a service. */
export type FileChecker = {
  /** The name of the program in /usr/sbin. */
  program: string;
  /** Matches the files that the program reads. All must be below /etc. */
  paths: RegExp;
  /** This shell script fails if the configuration is invalid. */
  script: string;
  /** Matches the errors that a node need not have, because it has a network and more files than the sandbox. */
  inconclusive: RegExp;
};

const checkers: readonly FileChecker[] = [
  {
    program: "sshd",
    paths: /^\/etc\/ssh\/(?:sshd_config$|sshd_config\.d\/|(?!ssh_config).*\.conf$)/,
    // The option -G needs no key, but it checks less, and OpenSSH has it only since 9.3.
    script: `mkdir -m 755 /run/sshd; key=/etc/ssh/ssh_host_ed25519_key; rm -f $key $key.pub
ssh-keygen -q -t ed25519 -N '' -f $key; /usr/sbin/sshd -t -h $key`,
    inconclusive: /bad addr or host|routing domain/,
  },
  {
    program: "visudo",
    paths: /^\/etc\/sudoers(?:$|\.d\/)/,
    // Without -f, visudo also insists on the mode 0440, which sudo does not need.
    script: "/usr/sbin/visudo -c -f /etc/sudoers",
    inconclusive: /No such file/,
  },
  {
    program: "chronyd",
    paths: /^\/etc\/chrony(?:\/.*)?\.conf$/,
    script: "/usr/sbin/chronyd -p",
    // chronyd resolves the host names of allow and deny while it parses them.
    inconclusive: /Could not (?:open|search|parse (?:cmd)?(?:allow|deny))/,
  },
];

/** Returns the program that checks a node's file, if there is one. */
export function checkerOf(path: string): FileChecker | undefined {
  return checkers.find(({ paths }) => paths.test(path));
}
