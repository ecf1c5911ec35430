import { execa as limited, execaSync as limitedSync } from "execa";

// execa kills a program that prints more than 100 MB, unless maxBuffer is set. A caller that wants a limit sets and names its own.

export const execa = limited({ maxBuffer: Infinity });

export const execaSync = limitedSync({ maxBuffer: Infinity });
