/** Sites and scripts that a release accepted. `test/compat/released-sites.full.test.ts` confirms that with the release itself. */
import assert from "node:assert/strict";
import {
  appendFileSync,
  chmodSync,
  cpSync,
  globSync,
  lstatSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { headDirectory } from "../../unit/cli/fake-head.ts";
import type { Outcome } from "../../unit/cli/in-process.ts";
import { writeImageVersions } from "../images/image-versions.ts";
import { writeSiteFiles } from "../inventory/site-checkout.ts";

export const umasks = [0o022, 0o027, 0o077];

export type Program = (words: readonly string[]) => Promise<Outcome>;

/** Creates a head and an empty checkout. `source` is the source tree with the example site. Every command must succeed. */
export function siteScene(t: TestContext, provision: Program, source: string, umask: number) {
  const { directory: head, config } = headDirectory(t);
  const site = join(head, "checkout");
  for (const name of ["debian-13", "site"]) {
    writeImageVersions(join(head, "images"), ["20260101-00000001"], "amd64", name);
    symlinkSync("20260101-00000001", join(head, "images", name, "current"));
  }
  writeSiteFiles(join(head, "images/debian-13/current/rootfs"), {
    "usr/bin/apt-get": "",
    "var/lib/dpkg/status": "",
  });
  const write = (files: Record<string, string>, modes: Record<string, number> = {}): void => {
    writeSiteFiles(site, files);
    for (const name of globSync("**", { cwd: site })) {
      const isExecutable = (lstatSync(join(site, name)).mode & 0o100) !== 0;
      chmodSync(join(site, name), modes[name] ?? (isExecutable ? 0o777 : 0o666) & ~umask);
    }
  };
  const run = async (...words: string[]): Promise<Outcome> => {
    const outcome = await provision([...words, "--config", config]);
    assert.equal(outcome.status, 0, `${words.join(" ")}: ${outcome.stderr}`);
    return outcome;
  };
  const copyExample = (): void => {
    cpSync(join(source, "examples/site"), site, { recursive: true });
    const text = readFileSync(join(site, "cluster.yaml"), "utf8");
    write({ "cluster.yaml": text.replaceAll(/\b10\.\d+\.\d+\./g, "10.9.0.") });
  };
  return { head, config, site, umask, write, run, copyExample };
}

type Scene = ReturnType<typeof siteScene>;

const clusterWith = (files: string): string =>
  `version: 1\ngroups: {compute: {}}\nnodes:\n  n1: {ip: 10.9.0.11, settings: {files: {${files}}}}\n`;

/** Copies the parts of the example that a head can also have as its own files. */
function copyToHead({ head, config, site, copyExample }: Scene): void {
  copyExample();
  for (const name of ["images.d", "slurm.conf"])
    cpSync(join(site, name), join(head, name), { recursive: true });
  appendFileSync(config, `templates: ${site}/templates\n`);
}

/** `dependsOnUmask` marks the scripts that the short test repeats with each umask. */
export const releasedSites: readonly {
  name: string;
  dependsOnUmask?: true;
  script: (scene: Scene) => Promise<unknown>;
}[] = [
  {
    name: "the example site with copies on the head",
    dependsOnUmask: true,
    script: (scene) => {
      copyToHead(scene);
      return scene.run("apply", scene.site);
    },
  },
  {
    name: "changes after the head's copies have been edited",
    script: async (scene) => {
      const { head, site, run, write } = scene;
      copyToHead(scene);
      await run("apply", site);
      for (const name of ["slurm.conf", "images.d/site/image.yaml"])
        appendFileSync(join(head, name), "# edited\n");
      write({ "files/modulespath": "/a\n" });
      await run("apply", site, "--plan", JSON.parse((await run("plan", site, "--json")).stdout).hash);
      write({ "files/modulespath": "/b\n", "slurm.conf": "PartitionName=stale Nodes=gone\n" });
      await run("apply", site, "--yes");
      await run("rollback", "2");
    },
  },
  {
    name: "files with their own permissions",
    dependsOnUmask: true,
    // A file that is more readable than the umask allows would make the unmarked ones stand out as private.
    script: ({ site, umask, write, run }) => {
      write(
        {
          "cluster.yaml":
            clusterWith(`/etc: {from: files}, /etc/sudoers.d/site: {mode: "0440"}, /etc/db: {mode: "0600"},
    /etc/sssd.conf: {mode: "0600"}, /etc/a.conf: {secret: true}, /etc/token.age: {secret: true},
    /etc/script: {secret: true}, /etc/motd: {secret: false}`),
          "files/sudoers.d/site": "%adm ALL=(ALL) ALL\n",
          "files/db": "password=Plum-4471\n",
          "files/sssd.conf": "ldap_default_authtok = Plum-4471\n",
          "files/script": "#!/bin/sh\n",
          "files/motd": "Welcome\n",
          "files/a.conf": "Pear-1234\n",
          "files/a.conf.md": "How to change a.conf\n",
          "files/token.age": "age-encryption.org/v1\n",
          "files/variables.yml": "$ANSIBLE_VAULT;1.1;AES256\n",
        },
        {
          "files/sudoers.d/site": 0o440 & ~umask,
          "files/db": 0o600,
          "files/script": 0o750 & ~umask,
          "files/motd": 0o640 & ~umask,
        },
      );
      return run("apply", site);
    },
  },
  {
    name: "drafts, and the files of another Slurm",
    script: ({ site, write, run }) => {
      write({
        "cluster.yaml": clusterWith(""),
        "slurm.conf": "ClusterName=campus\nSlurmctldHost=ctl\n",
        "slurmdbd.conf": "DbdHost=ctl\n",
        "slurm.d/read me": "",
        "slurmctld.d": "",
        "templates/draft.hbs": "{{#if x}",
        "templates/merged.hbs": "<<<<<<< a\n=======\n>>>>>>> b\n",
        "images.d/draft/image.yaml": "form: [\n",
        "images.d/Old/image.yaml": "from: debian-13\n",
        "images.d/next/image.yml": "from: debian-13\n",
        "images.d/gpu/driver.run": "version https://git-lfs.github.com/spec/v1\n",
      });
      symlinkSync("gone.hbs", join(site, "templates/link.hbs"));
      return run("apply", site);
    },
  },
  {
    name: "links to the head's copies",
    script: ({ head, config, site, run, copyExample }) => {
      copyExample();
      for (const name of ["templates", "slurm.conf", "images.d"]) {
        renameSync(join(site, name), join(head, name));
        symlinkSync(join(head, name), join(site, name));
      }
      appendFileSync(config, `templates: ${head}/templates\n`);
      // Outside a site's directory, a new use of a template that others cannot read is refused.
      for (const file of globSync(`${head}/templates/*`)) chmodSync(file, 0o644);
      return run("apply", site);
    },
  },
  {
    name: "removing an unused template and a secret without --yes",
    script: async ({ site, write, run }) => {
      write({
        "cluster.yaml": clusterWith("/k: {content: Plum-4471, secret: true}"),
        "templates/old.hbs": "",
      });
      await run("apply", site);
      rmSync(join(site, "templates/old.hbs"));
      write({ "cluster.yaml": clusterWith("/k: null") });
      await run("apply", site);
      await run("rollback", "1");
      await run("rollback", "2");
    },
  },
  {
    name: "imported lists with a column after BMC IP",
    script: async ({ site, write, run }) => {
      write({
        "a.csv": "Name,BMC IP,MAC\nn1,10.2.0.1,02:00:00:00:00:01\n",
        "b.csv": "Name,MAC,BMC IP,Switch,Port\nn2,02:00:00:00:00:02,10.2.0.2,sw1,2\n",
      });
      await run("import", `${site}/a.csv`, `${site}/b.csv`, "--strict", "--output", `${site}/cluster.yaml`);
      await run("apply", site, "--yes");
    },
  },
  {
    name: "a build while the database is damaged",
    script: async ({ head, run }) => {
      writeSiteFiles(head, {
        "state/provision.db": "damaged".repeat(999),
        "images.d/own/image.yaml": "from: site\n",
      });
      await run("build-image", "own", "--dry-run");
      rmSync(join(head, "state"), { recursive: true });
    },
  },
  {
    name: "the example site, which overrides an edit on the head",
    dependsOnUmask: true,
    script: async ({ head, site, run, copyExample }) => {
      copyExample();
      writeSiteFiles(head, { "slurm.conf": "# edited\n" });
      await run("site", "check", site);
      const { overriddenEdits } = JSON.parse((await run("apply", site, "--override-edits", "--json")).stdout);
      assert.deepEqual(overriddenEdits, [join(head, "slurm.conf")]);
    },
  },
  {
    name: "secrets in the checkout",
    dependsOnUmask: true,
    script: ({ site, write, run }) => {
      write(
        {
          "cluster.yaml": `${clusterWith("/etc/sssd/sssd.conf: {from: secrets/sssd.conf, secret: true}")}
  n2: {settings: {bmc: {address: n2-bmc, user: admin, password: {from: secrets/bmc}}}}\n`,
          "secrets/sssd.conf": "ldap_default_authtok = Plum-4471\n",
          "secrets/bmc": "Pear-1\n",
          "slurm.d/prolog.sh": "#!/bin/sh\n",
        },
        { secrets: 0o700 },
      );
      return run("apply", site);
    },
  },
  {
    name: "the example site, applied twice",
    script: async ({ site, run, copyExample }) => {
      copyExample();
      await run("site", "check", site);
      await run("apply", site);
      await run("apply", site);
    },
  },
];
