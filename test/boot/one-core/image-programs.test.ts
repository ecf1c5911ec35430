// The sshd and chronyd of debian-13 judge the files that a node would get.
import assert from "node:assert/strict";
import { appendFileSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Tree } from "../../../server/nodes/image/foreign-tree.ts";
import { runWithFiles } from "../../../server/nodes/overlay/checker-sandbox.ts";
import { withKeptIncludes } from "../../../server/nodes/overlay/files/kept-includes.ts";
import { textFile } from "../../../server/nodes/overlay/files/overlay-file.ts";
import { passwordFiles } from "../../../server/nodes/overlay/files/sshd-passwords.ts";
import { imageStore } from "../../support/lab/boot-lab.ts";
import { offlineHead } from "../../support/head/offline-head.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";

const root = realpathSync(join(imageStore, "debian-13/current/rootfs"));
const [main, dropIns] = ["/etc/ssh/sshd_config", "/etc/ssh/sshd_config.d"];
const include = `Include ${dropIns}/*.conf\n`;
const filesOf = (texts: Record<string, string>) =>
  Object.entries(texts).map(([path, text]) => textFile(path, text));
const outputOf = (files, command: string) => runWithFiles(root, files, `{ ${command}; } >&2; false`);

test("only the site's files turn on passwords", async (t) => {
  const both = "PasswordAuthentication yes\nChallengeResponseAuthentication yes\n";
  const site = `${dropIns}/site.conf`;
  const cases = [
    [
      "no no",
      {
        [`${dropIns}/!.conf`]: both,
        [`${dropIns}/50-cloud-init.conf`]: `${both}AuthenticationMethods password`,
      },
    ],
    ["no no", { [main]: "UsePAM yes\n" }],
    ["no no", { [main]: `"passwordAuthentication" "YES"\r\n SKeyAuthentication=yes\n${include}` }],
    ["no no", { [main]: `${include}Match User root\n${both}Include more/*\n`, "/etc/ssh/more/a": both }],
    [
      "no yes",
      {
        [`${dropIns}/otp.conf`]:
          "KbdInteractiveAuthentication yes\nAuthenticationMethods publickey,keyboard-interactive",
      },
    ],
    [
      "yes yes",
      {
        [main]: `PasswordAuthentication no\n${include}`,
        [`${dropIns}/50-redhat.conf`]: "ChallengeResponseAuthentication no",
      },
      { [site]: both },
    ],
    ["yes no", {}, { [site]: "Match User root\nPasswordAuthentication yes" }],
    ["yes yes", {}, { [site]: "Include site/*", "/etc/ssh/site/a": both }],
  ];
  for (const [expected, ofImage, ofSite = {}] of cases) {
    const tree = new Tree(temporaryDirectory(t));
    const image = filesOf({ [main]: include, ...ofImage });
    for (const { path, content } of image) tree.write(path, content);
    const output = await outputOf(
      [...image, ...passwordFiles(filesOf(ofSite), tree.root), ...filesOf(ofSite)],
      "mkdir /run/sshd; ssh-keygen -q -t ed25519 -N '' -f /run/k; /usr/sbin/sshd -T -h /run/k -C user=root",
    );
    const values = output.match(/(?<=^(?:password|kbdinteractive)authentication )\w+/gm);
    assert.equal(values?.join(" ") ?? output, expected, JSON.stringify([ofImage, ofSite]));
  }
});

test("a site's main file still reads Provision's, and only once", async () => {
  const generated = filesOf({
    "/etc/chrony/provision.d/head.conf": "server from-head\n",
    "/etc/ssh/ssh_config.d/provision-users.conf": "User from-head\n",
    "/etc/profile.d/provision-a.sh": "echo from-head\n",
  });
  for (const [path, text, command] of [
    ["/etc/chrony/chrony.conf", "# include /etc/chrony/provision.d/*.conf\npool a", "chronyd -p"],
    ["/etc/chrony/chrony.conf", "confdir /etc/chrony/provision.d", "chronyd -p"],
    ["/etc/ssh/ssh_config", "Host other\n Port 2", "ssh -G n1"],
    ["/etc/profile", "umask 022", ". /etc/profile"],
  ]) {
    const output = await outputOf([...generated, withKeptIncludes(textFile(path, text), generated)], command);
    assert.equal(output.match(/from-head/g)?.length, 1, output);
  }
});

test("a change is refused if a program of the image rejects a file", async (t) => {
  const head = offlineHead(t);
  writeFileSync(
    head.config,
    readFileSync(head.config, "utf8").replace(/^imageStore: .*/m, `imageStore: ${imageStore}`),
  );
  appendFileSync(head.config, `templates: ${head.directory}\n`);
  const site = `${dropIns}/site.conf`;
  const file = (entry: object, path = site) => ["--setting", `files.${path}=${JSON.stringify(entry)}`];
  const content = "Port 22\nHostKeyAlgorithms +ssh-dss\n";

  // The image busybox has no sshd.
  await head.run("add-node", "n1", "--image", "busybox", ...file({ content }));
  assert.match(
    await head.failure("set-node", "n1", "--image", "debian-13"),
    /site\.conf line 2: Bad key types/,
  );
  const hidden = await head.failure("add-node", "n2", ...file({ content, secret: true }));
  assert.match(hidden, /site\.conf line 2: the details are not shown/);
  assert.doesNotMatch(hidden, /dss/);
  assert.match(
    await head.failure("add-node", "n2", ...file({ content: "AuthenticationMethods password" })),
    /cannot be satisfied/,
  );
  assert.match(
    await head.failure("add-node", "n2", ...file({ content: "sever a" }, "/etc/chrony/conf.d/a.conf")),
    /chronyd .* line 1/,
  );

  const warnings = async (...flags: string[]) => (await head.run("add-node", "n2", "-n", ...flags)).stderr;
  assert.equal(
    await warnings(
      ...file({ content: "ListenAddress 10.9.0.7\nHostKey /etc/none\nMatch Group staff\nBanner /etc/none" }),
    ),
    "",
  );
  assert.match(
    await warnings(...file({ content: "ListenAddress n2" })),
    /not checked by sshd, because it needs the network/,
  );

  assert.match(
    await warnings(...file({ content: "allow n1" }, "/etc/chrony/conf.d/a.conf")),
    /not checked by chronyd/,
  );

  // The one node that differs in more than its address is found, although few nodes are checked.
  head.write("sshd.hbs", "ListenAddress {{node.ip}}\n{{#if variables.old}}Ciphers arcfour{{/if}}\n");
  const cluster = `version: 1\ngroups: {a: {settings: {files: {${site}: {template: sshd}}}}}
nodes: {"c[01-40]": {groups: [a]}, c41: {groups: [a], settings: {variables: {old: true}}}}`;
  assert.match(await head.failure("plan", head.write("c.yaml", cluster)), /arcfour.*\(c41\)/);

  // A file that has become invalid is reported, and blocks no other change.
  head.write("later.hbs", "Port 22");
  await head.run("add-node", "n3", ...file({ template: "later" }));
  head.write("later.hbs", content);
  await head.run("set-node", "n3", "--kernel-argument", "quiet");
  const [fault] = await head.withCore(({ useCases }) => useCases.cluster.check());
  assert.match(fault.message, /Bad key types.*\(n3\)/);
});
