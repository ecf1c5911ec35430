/** mexec, mps, mkill, mpmake and mon against the head's own agent, and the commands that inspect the machine. */
import type { Step } from "../fixtures.ts";
import { root } from "../sandbox/layout.ts";
import { configuration, disableSlurm } from "./setup.ts";
import { cli, exec, fails, read, shapeOnly, start, write } from "./steps.ts";

const text = { output: "text" } as const;

const member = (id: number) => ({
  id,
  name: `n00${id}`,
  address: `10.77.0.1${id}`,
  groups: ["rack"],
  role: "node",
  guests: true,
  drained: false,
  state: "alive",
  ageMs: 200,
  runnable: 100 * id,
  cores: 2,
  speed: 100,
  memoryTotalMiB: 512,
  memoryAvailableMiB: 256,
  swapping: false,
  jobsGuest: id,
  jobsOwn: 0,
  freeSlots: 1,
  cpuBusy: 50,
});

/** A line of `mon --json`, from which mon computes the totals. */
const sample = { atMs: Date.UTC(2026, 0, 1), own: "n001", members: [member(1), member(2)] };

export const tools: Step[] = [
  disableSlurm,
  start(),
  // The agent opens its socket some time after the head reports it as running.
  { kind: "wait", file: "run/agent.sock" },
  ...["mexec", "mps", "mkill", "mon"].flatMap((tool) => [
    exec(`${tool} -h`),
    exec(`${tool} --help`),
    fails(exec(`${tool} --no-such-flag`)),
  ]),
  exec("mexec -n head -m 1M -C /usr -e A=1 -v -- sh -c 'echo $A $PWD; cat'", { ...text, input: "input\n" }),
  exec(
    "mexec --nodes head --memory 1M --chdir /usr --env A=2 --verbose --cores 1 --retry 1 --no-stdin sh -c 'echo $A $PWD; cat'",
    text,
  ),
  exec("mexec -n head -b -N true"),
  exec("mexec -n head --best true"),
  exec("mexec -n head --now true"),
  exec("mexec -n head -t true"),
  exec("mexec -n head --tty true"),
  exec("mexec -a -n head true"),
  exec("mexec --all -n head true"),
  exec("mexec --why"),
  exec("mexec --architecture any -n head true"),
  fails(exec("mexec --migratable -n missing true")),
  fails(exec("mexec --migrate --dry-run --json head:m000000 n001")),
  fails(exec("provision migrate head:m000000 n001 --dry-run --json")),
  fails(exec("provision migrate nonsense")),
  fails(exec("mexec -n head sh -c 'exit 7'")),
  fails(exec("mexec -n head no-such-program")),
  fails(exec("mexec -n missing true")),
  fails(exec("mexec")),
  fails(exec("mexec -m lots true")),
  fails(exec("mexec -a -d true")),
  exec("mps -a -n head --json"),
  exec("mexec -n head -d -o first.out true"),
  exec("mexec -n head --detach --output second.out true"),
  // With --all, the agent runs the command as a job even on the submit host, so mps lists itself.
  exec(`mexec -a -n head sh -c 'run/native/bin/mps -a -n head --json >jobs.json'`),
  shapeOnly(read("jobs.json")),
  exec("mps --all --nodes head"),
  fails(exec("mkill -s TERM head:999")),
  fails(exec("mkill --signal 9 head:999")),
  fails(exec("mkill -HUP head:999")),
  fails(exec("mkill")),

  write({ "project/Makefile": "all: a\n\t@echo done $(NAME)\na:\n\t@echo first\nbad:\n\t@exit 3\n" }),
  exec("mpmake -s -j2 -C project NAME=test", text),
  fails(exec("mpmake -s -C project bad")),
  exec("mpmake --summary --force-remote --architecture any -s -C project", text),
  exec("mpmake -s -C project MPMAKE_REMOTE=a", text),
  exec("mpmake -j 2 --run sh -c 'run/native/bin/mpcc echo compiled'", text),
  fails(exec("mpmake --run sh -c 'exit 7'")),
  exec("mpcc echo outside a build", text),
  exec("mpcc -h"),
  exec("mpcc --help"),
  fails(exec("mpcc")),
  fails(exec("mpcc no-such-program")),

  write({ "tasks.txt": "# A comment.\necho first\n\nexit 3\n" }),
  fails(exec("mexec --list tasks.txt -n head -j 1 --json")),
  exec("mexec --list tasks.txt --dry-run", text),
  exec("mexec --list tasks.txt --fresh --dry-run", text),
  exec("mexec --list tasks.txt --keep-finished --dry-run", text),
  exec("mexec --list tasks.txt --migratable --dry-run", text),
  exec("mexec --list - -n head --output results --json", { input: "true\n" }),
  fails(
    exec("mexec --list - -n head --output limited --shell bash --timeout 1s --json", {
      input: "sleep {60..61}\n",
    }),
  ),
  fails(exec("mexec --list -", { input: "cd /\n" })),

  // No controller listens at this address.
  { kind: "write", files: { "munge.key": "k".repeat(128) }, secret: true },
  fails(
    cli("slurm enable n006 --controller 10.77.0.2:6817 --munge-key munge.key --root system --dry-run --json"),
  ),

  shapeOnly(exec("provision doctor --probe --json")),
  // The second head of `simulate` cannot start with an IPv6 address.
  write({ "ipv4.yaml": configuration.replace(/^ipv6:.*\n/m, "") }),
  shapeOnly(
    exec(
      "provision simulate --config ipv4.yaml --nodes 2 --firmware bios,uefi --arrival poisson:100 --concurrency 2 --seed 7 --patience 60 --pace 0 --file-size 64K --no-files --json",
    ),
  ),
  fails(cli("lab status --name compat --json")),
  fails(cli("lab switch cut 1 --name compat")),
  fails(cli("lab head-link cut --name compat")),

  // Last, so that the agent has sampled its own load.
  shapeOnly(exec(`mon --once --json --interval 0.5 --socket ${root}/run/agent.sock`)),
  exec("mon --once -l -m -u -s -d -t -w -v -V -r -a +1"),
  exec("provision mon --once"),
  exec("mon --completion"),
  fails(exec("mon --once --from missing.jsonl")),
  write({ "load.jsonl": `${JSON.stringify(sample)}\n` }),
  exec("mon --from load.jsonl --once --json"),
];
