/** Site variables, one-time boots, the image of Slurm's controller, the last rack check and the journal of a list of tasks. */
import { hash } from "node:crypto";
import type { Step } from "../fixtures.ts";
import { root } from "../sandbox/layout.ts";
import { storeJobs, waitForAgent } from "./jobs.ts";
import { configuration, fullConfiguration, slurmImageFiles, versions } from "./setup.ts";
import { api, change, cli, exec, fails, read, shapeOnly, start, stop, write } from "./steps.ts";

/**
 * This head has its own state directory, so that its controller and its orders do not affect the other suites. A backup could not
 * hold its state, because a restore cancels one-time boots.
 */
const siteConfiguration =
  `${configuration}imageIpxe: false\nnotifications: { command: cat, format: json, timeoutSeconds: 30 }\n`
    .replace(`${root}/state`, `${root}/site/state`)
    .replace(`${root}/images`, `${root}/site/images`);

const useSite = write({ "provision.yaml": siteConfiguration });

const clusterFile = `version: 1
groups:
  all:
    settings:
      files:
        /usr/local/bin/hello: { content: "echo hello", executable: true }
  compute:
    image: work
    settings:
      slurm: { enabled: true }
      ntpServers: [time.test, 10.77.0.123]
      hosts: { license.test: 192.0.2.50 }
      rootPassword: "$6$salt$${"x".repeat(86)}"
      bmc: { password: { from: password.txt } }
      variables: { rack: r1, row: null, driver: 12.40, licenses: [matlab, ansys] }
      files:
        /etc/motd: { template: variables }
        /etc/key: { from: key.txt }
        /etc/scratch: { link: /scratch }
        /etc/gshadow: { content: "root:*::", mode: "0640", replacesGenerated: true }
nodes:
  n001:
    macs: ["52:54:00:00:00:01"]
    ip: 10.77.0.11
    groups: [compute]
    settings:
      variables: { rack: r2, gpu: true }
      disks:
        ssd: { bus: nvme, count: 1 }
      filesystems:
        swap: { on: { disk: ssd }, type: swap, size: 8GiB }
        /cache: { on: { disk: ssd }, type: ext4, size: 10% }
        /scratch: { on: { disk: ssd }, type: ext4, size: rest }
      healthChecks:
        licenses: { command: check-licenses, beforeJobs: true }
  n002:
    macs: ["52:54:00:00:00:02"]
    ip: 10.77.0.12
    note: has a loud fan
    groups: [compute]
    settings:
      slurm: { role: submit, loginGroups: [physics] }
`;

/** Uses every function of templates. */
const template = `{{variables.rack}} {{variables.driver}} {{default variables.row "none"}} {{defined variables.gpu}}
{{eq variables.rack "r2"}} {{ne variables.rack "r2"}}
{{lt variables.driver 12.4}} {{le variables.driver 12.4}} {{gt variables.driver 12.4}} {{ge variables.driver 12.4}}
{{#if (and (inGroup "compute") (or variables.row (not variables.row)))}}compute{{/if}}
{{contains variables.licenses "ansys"}} {{shell (join variables.licenses " ")}} {{json variables.licenses}}
{{join node.allGroups ","}} {{node.variables.rack}}
{{#each nodes}}
{{name}} {{variables.rack}} {{@root.variables.rack}} {{join groups ","}} {{join allGroups ","}}
{{/each}}
`;

/** The head recognizes an x86 kernel by this signature. */
const kernel = `${"k".repeat(0x202)}HdrS`;

/** Each task adds its name to a YAML list, which shows how often it has run. Two equal lines are two tasks. */
const tasks = `echo - done >>runs.yaml
echo - equal >>runs.yaml
echo - failed >>runs.yaml; test -e repaired
echo - interrupted >>runs.yaml; test -e repaired || { touch waiting; sleep 600; }
echo - equal >>runs.yaml
echo - left >>runs.yaml
`;

const list = `mexec --list site/tasks.txt --chdir ${root}/site --nodes head --jobs 1`;

const images = [...slurmImageFiles(versions[1]), ...slurmImageFiles(versions[2])];

const lastGoodFile = "site/state/slurm/last-good.json";

/** The head pins an image only after a controller has run from it. None can run here, so the scenario writes the record of one. */
const lastGood = {
  conf: "",
  site: { conf: "", files: [] },
  image: {
    root: `${root}/site/images/work/${versions[1]}/rootfs`,
    architecture: "amd64",
    description: `slurmctld 24.11.5-4 from work@${versions[1]}`,
  },
};

export const setupSite: Step[] = [
  write({
    "site/cluster.yaml": clusterFile,
    "site/key.txt": "from a file\n",
    "site/templates/applied.hbs": "{{node.name}}\n",
    "site/images.d/applied/image.yaml": "from: work\n",
    "site/linux": kernel,
    "site/initrd": "the installer",
    "site/preseed": "{{node.name}} in {{variables.rack}}\n",
    "site/password.txt": "the password of a BMC\n",
    "site/tasks.txt": tasks,
    "templates/variables.hbs": template,
    ...Object.fromEntries(images.map(([file, text]) => [`site/${file}`, text])),
  }),
  useSite,
  cli(`promote-image work@${versions[1]} --json`),
  start(),
  api("POST /api/v1/slurm/enable", { range: "@compute" }),
  write({ [lastGoodFile]: JSON.stringify(lastGood) }),
  change(cli("apply site --yes --override-edits --json")),
  // The head writes the controller's accounts after it has stored the image in the database, which is then the only record of it.
  { kind: "wait", file: "site/state/slurm/etc/passwd" },
  { kind: "remove", files: [lastGoodFile] },
  cli(`promote-image work@${versions[2]} --json`),

  cli(
    "boot-once n[001-002] --kernel site/linux --initrd site/initrd --answer-file site/preseed --kernel-argument url={{answerUrl}} --yes --json",
  ),
  cli("drain n002 --reason fan --no-wait --json"),
  fails(shapeOnly(cli("check-rack n001 --no-speed-tests --json"))),

  ...storeJobs,
  fails(exec(list, { untilFile: "site/waiting" })),
  read("site/runs.yaml"),
  stop,
  write({ "provision.yaml": fullConfiguration }),
];

const program = { name: "memtest", sha256: hash("sha256", `${kernel}2`) };

/** Reads and uses what `setupSite` stored. */
export const storedSite: Step[] = [
  useSite,
  fails(cli("status --check")),
  start(),
  api("GET /api/v1/cluster"),
  api("GET /api/v1/cluster?secrets=true"),
  api("GET /api/v1/job-rules"),
  cli("plan site --json"),
  api("GET /api/v1/cluster/files"),
  shapeOnly(cli("rollback 0 --override-edits --dry-run --json")),
  // The template `variables` is only on the head.
  fails(shapeOnly(cli("site check site --json"))),
  write({
    "checked/cluster.yaml": 'version: 1\nnodes:\n  n1: { macs: ["52:54:00:00:00:01"], ip: 10.77.0.11 }\n',
  }),
  shapeOnly(cli("site check checked --json")),
  shapeOnly(cli("site schema image --json")),
  api("GET /api/v1/history/1/files"),
  api("GET /api/v1/nodes/n001/render"),
  api("GET /api/v1/rack-check"),
  api("GET /api/v1/jobs?id={{failedJob}}"),
  shapeOnly(cli("health notify --json")),
  shapeOnly(api("POST /api/v1/test-notification", { dryRun: true })),
  shapeOnly(cli("health notify --dry-run --json")),

  // The controller still has the former version of the nodes' image, so only the newer one is a change.
  cli(`slurm upgrade work@${versions[1]} --json`),
  cli("slurm upgrade --dry-run --json"),
  api("POST /api/v1/slurm/upgrade", { dryRun: true }),

  { kind: "boot-once", from: "10.77.0.11", mac: "52:54:00:00:00:01" },
  cli("boot-once --list --json"),
  api("POST /api/v1/one-time-boots/cancel", { range: "n002" }),
  api("POST /api/v1/one-time-boots/files", {
    sha256: program.sha256,
    bytes: kernel.length + 1,
    offset: 0,
    data: btoa(`${kernel}2`),
  }),
  api("POST /api/v1/one-time-boots", { range: "n002", kind: "kernel", program }),
  cli("boot-once n002 --cancel --json"),
  api("POST /api/v1/one-time-boots/shell", { range: "n002", dryRun: true }),
  cli("boot-once n002 --shell --yes --json"),

  // Only the four tasks that are not done run again.
  waitForAgent,
  exec(`${list} --dry-run --json`),
  write({ "site/repaired": "", "site/runs.yaml": "" }),
  exec(`${list} --json`),
  read("site/runs.yaml"),
];
