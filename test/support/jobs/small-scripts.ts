/** A shell script that must have the same result at home and on another node. */
export type SmallScript = {
  title: string;
  text: string;
  /** The outcome in the job's record. It keeps both machines from being wrong in the same way. */
  outcome: string;
  /** Files that the script must leave, with their contents. */
  files?: Record<string, string>;
  /** The script runs into its time limit. */
  timesOut?: true;
  /** When these solvers are ready, the job gets the signals, one after the other. */
  solvers?: string[];
  /** `mkill` sends these signals. */
  kills?: string[];
  /** These signals go to the `mexec` of an attached job, and by `mkill` to a detached one. */
  signals?: NodeJS.Signals[];
  /** A line of bash with the attached job as `"$@"`. */
  around?: string;
  /** The script leaves `./late` behind, in its session or as a daemon. */
  leaves?: "work" | "daemon";
};

/** The programs that the scripts use. They start no children, so that a signal has one possible result. */
export const programs = {
  /** Waits for a signal, and then needs a moment to save the signal's name. With `stubborn`, it does not end then. */
  solver: `#!/usr/bin/perl
my ($name, $stubborn) = @ARGV;
my $signal;
sub save { open my $file, ">", "$name.$_[0]"; print $file $_[1]; }
$SIG{$_} = sub { $signal //= $_[0] } for qw(HUP INT TERM USR1);
save("ready", "");
select undef, undef, undef, 0.1 until $signal;
select undef, undef, undef, 0.2;
save("saved", $signal);
sleep 600 while $stubborn;
`,
  /** Writes its result when the test allows it. */
  late: `#!/usr/bin/perl
open my $file, ">", "late.ready";
select undef, undef, undef, 0.1 until -e "../$ENV{MEXEC_JOB}.go";
open $file, ">", "late.result";
`,
};

const untilReady = (name: string): string => `until [ -e ${name}.ready ]; do sleep 0.05; done`;

const plain: SmallScript[] = [
  {
    title: "writes files and both outputs",
    text: "echo out; echo error >&2; umask; echo result >file; ln -s file link; (umask 77; : >private)",
    outcome: "exited 0",
    files: { file: "result\n" },
  },
  { title: "fails after a line without an end", text: "printf partial; exit 3", outcome: "exited 3" },
  { title: "runs a program that is missing", text: "exec ./missing", outcome: "exited 127" },
  { title: "exits with the status of a time-out", text: "exit 124", outcome: "exited 124" },
];

const pipelines: SmallScript[] = [
  {
    title: "sorts in a pipeline",
    text: "seq 20000 | sort -r | tee sorted | cksum; seq 20000",
    outcome: "exited 0",
  },
  {
    title: "has a pipeline whose reader ends first",
    text: '{ yes; echo "$?" >status; } | head -n 1',
    outcome: "exited 0",
    files: { status: "141\n" },
  },
  {
    title: "is the middle of a pipeline",
    text: "sort -r; exit 4",
    around: 'set -o pipefail; seq 20000 | "$@" | cksum',
    outcome: "exited 4",
  },
  {
    title: "logs through a filter that ends after it",
    text: "exec bash -c 'exec > >(sleep 0.3; sort >log); echo b; echo a'",
    outcome: "exited 0",
    files: { log: "a\nb\n" },
  },
];

const signals: SmallScript[] = [
  { title: "kills itself", text: "echo before; kill -KILL $$; echo after", outcome: "signalled 9" },
  {
    title: "catches SIGUSR1",
    text: "exec ../solver a",
    solvers: ["a"],
    signals: ["SIGUSR1"],
    outcome: "exited 0",
    files: { "a.saved": "USR1" },
  },
  {
    title: "gets SIGTERM while its program runs",
    text: "../solver a; echo solved",
    solvers: ["a"],
    signals: ["SIGTERM"],
    outcome: "signalled 15",
    files: { "a.saved": "TERM" },
  },
  {
    title: "is stopped by mkill in a pipeline",
    text: "../solver a | ../solver b; echo solved",
    solvers: ["a", "b"],
    kills: ["TERM"],
    outcome: "signalled 15",
    files: { "a.saved": "TERM", "b.saved": "TERM" },
  },
  {
    title: "is stopped by mkill with programs in another group and another session",
    text: "setsid ../solver a & timeout 600 ../solver b; echo solved",
    solvers: ["a", "b"],
    kills: ["TERM"],
    outcome: "signalled 15",
    files: { "a.saved": "TERM", "b.saved": "TERM" },
  },
  {
    title: "is stopped by mkill with a program that does not end",
    text: "../solver a stubborn; echo solved",
    solvers: ["a"],
    kills: ["TERM"],
    outcome: "signalled 15",
    files: { "a.saved": "TERM" },
  },
  {
    title: "is paused, and then stopped",
    text: "timeout 600 ../solver a; echo solved",
    solvers: ["a"],
    kills: ["STOP", "TERM"],
    outcome: "signalled 15",
    files: { "a.saved": "TERM" },
  },
  {
    title: "is paused and continued, and gets SIGUSR1 in all of its programs",
    text: "trap '' USR1; setsid ../solver a & ../solver b; wait; echo solved",
    solvers: ["a", "b"],
    kills: ["STOP", "CONT", "USR1"],
    outcome: "exited 0",
    files: { "a.saved": "USR1", "b.saved": "USR1" },
  },
  {
    title: "is killed by mkill with an orphan",
    text: "(setsid ../solver a &); exec ../solver b",
    solvers: ["a", "b"],
    kills: ["KILL"],
    outcome: "signalled 9",
  },
];

const timeouts: SmallScript[] = [
  { title: "sleeps past its time limit", text: "echo before; exec sleep 600" },
  {
    title: "saves a checkpoint in a program at its time limit",
    text: "../solver a; echo solved",
    files: { "a.saved": "TERM" },
  },
  { title: "succeeds when its time is up", text: "exec ../solver a", files: { "a.saved": "TERM" } },
  {
    title: "ignores its time limit in a pipeline and a daemon",
    text: "setsid ../solver a stubborn & ../solver b stubborn | cat",
    files: { "a.saved": "TERM", "b.saved": "TERM" },
  },
  {
    title: "has a paused program at its time limit",
    text: `setsid ../solver a & ${untilReady("a")}; kill -STOP $!; exec sleep 600`,
    files: { "a.saved": "TERM" },
  },
].map((script) => ({ ...script, timesOut: true, outcome: "timeout" }));

const quietly = `>/dev/null 2>&1 & ${untilReady("late")}`;

const background: SmallScript[] = [
  {
    title: "waits for its background work",
    text: "for name in a b c; do echo $name >$name & done; wait; cat a b c",
    outcome: "exited 0",
  },
  {
    title: "ends just before its background work",
    text: "echo first; { sleep 1.5; echo second; echo whole >result; } &",
    outcome: "exited 0",
    files: { result: "whole\n" },
  },
  {
    title: "leaves its output to background work, and has a slow reader",
    text: "seq 400000 &",
    around: 'set -o pipefail; "$@" | { sleep 7; cksum; }',
    outcome: "exited 0",
  },
  {
    title: "kills its monitor when it ends",
    text: "sleep 600 & trap 'kill $!' EXIT; sleep 0.2; echo done",
    outcome: "exited 0",
  },
  { title: "leaves work behind", text: `nohup ../late ${quietly}`, leaves: "work", outcome: "exited 0" },
  {
    title: "fails, and leaves work behind in another process group",
    text: `timeout 600 ../late ${quietly}; exit 3`,
    leaves: "work",
    outcome: "exited 3",
  },
  { title: "leaves a daemon", text: `setsid ../late ${quietly}`, leaves: "daemon", outcome: "exited 0" },
  {
    title: "fails, and leaves a daemon",
    text: `setsid ../late ${quietly}; exit 3`,
    leaves: "daemon",
    outcome: "exited 3",
  },
];

/** The slow scripts come first, so that the others run while they wait. */
export const smallScripts = [...background.toReversed(), ...timeouts, ...signals, ...pipelines, ...plain];
