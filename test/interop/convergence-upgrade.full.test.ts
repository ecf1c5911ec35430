import { test } from "node:test";
import { runConvergence, thisCheckout } from "../support/nodes/convergence.ts";
import { checkOut } from "../support/releases/release-checkout.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";
import { timeLimit } from "../support/general/time-limit.ts";

test(
  "agents of 0.7.0 and of this release end with the files and members of a fresh boot, before and after the head's upgrade",
  timeLimit(900),
  async (t) => {
    const old = temporaryDirectory(t);
    await checkOut("3eb77bbc", old);
    const agents = [thisCheckout, old, thisCheckout, old];
    await runConvergence(t, { head: old, agents, size: 200, users: 100, steps: 28 });
  },
);
