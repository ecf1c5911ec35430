/** The records of jobs in the head's database, and the ledger that an agent leaves for its successor. */
import type { Step } from "../fixtures.ts";
import { exec, fails, start, withText } from "./steps.ts";

/** The archive omits the directory `run`, so it holds a copy of the ledger. */
const [ledger, storedLedger] = ["run/agent.sock.records", "ledger.jsonl"];

export const waitForAgent: Step = { kind: "wait", file: "run/agent.sock" };

function detach(variable: string, script: string): Step {
  const step = exec(`mexec --nodes head --detach --output ${variable}.out sh -c '${script}'`);
  return { ...withText(step), save: { [variable]: "stdout" } };
}

/** Stores a ledger with a job that has failed and one that still runs. These steps need a running head. */
export const storeJobs: Step[] = [
  waitForAgent,
  detach("failedJob", "exit 7"),
  fails(exec("mps --wait {{failedJob}}")),
  detach("runningJob", "touch started; sleep 600"),
  { kind: "wait", file: "started" },
  { kind: "copy-ledger", from: ledger, to: storedLedger },
  exec("mkill --mine"),
  fails(exec("mps -w {{runningJob}}")),
];

/** The jobs ran on the head of site.ts, so this head finds them only in the ledger. */
export const storedJobs: Step[] = [
  { kind: "copy-ledger", from: storedLedger, to: ledger },
  start(),
  waitForAgent,
  fails(exec("mps --wait --json {{failedJob}}")),
  exec("mps --ended --json {{failedJob}}"),
  // The process of this job no longer exists.
  fails(exec("mps --wait {{runningJob}}")),
  exec("mps -e --json {{runningJob}}"),
];
