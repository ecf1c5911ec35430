import { configureGlobal } from "fast-check";
import { testSeed } from "./seed.ts";

configureGlobal({ seed: testSeed });

/** fast-check with a fixed seed. Tests import it from here, so that every run has the same inputs. */
export * as fc from "fast-check";
