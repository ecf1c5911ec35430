import { type Suite, suites } from "./report.ts";
import { type TreeName, treeNames } from "./source-trees.ts";

export type BenchArguments = {
  only: readonly Suite[];
  quick: boolean;
  json: boolean;
  trees?: readonly TreeName[];
};

export const usage = `Usage: npm run bench -- [--only SUITES] [--trees TREES] [--quick] [--json]

Benchmarks the head against widely used servers ("rivals") and prints a table. Each round measures all servers one after
another. The server runs on the first core and the load generator on the second, in two network namespaces. Rivals are
downloaded from the Debian archive into a cache and are not installed. Requires root and two cores. Ctrl-C cleans up.

  --only SUITES   suites to run, from ${suites.join(",")} (default: all)
  --trees TREES   in the mpmake suite, build only these source trees: ${treeNames.join(",")}; each takes a few minutes
  --quick         run for only a few minutes; results vary more
  --json          {"machine":…,"rows":[{"suite","case","ours","rival","rivalName","unit","ratio","spread"}]}

A ratio above 1 means that Provision is better, whether the unit is a rate or a cost. The spread is the smallest and largest
ratio over the rounds. The rival "goal" is a target value. A row that could not be measured has a "note" with the reason.

Exit status: 0 done, 1 failed, 2 usage error.
`;

/** Every fault of a command line at once. */
export function parseArguments(
  words: readonly string[],
): { kind: "run"; run: BenchArguments } | { kind: "help" } | { kind: "faults"; faults: readonly string[] } {
  if (words.includes("--help") || words.includes("-h")) return { kind: "help" };
  let only: readonly Suite[] = suites;
  let trees: { trees?: readonly TreeName[] } = {};
  let [quick, json] = [false, false];
  const faults: string[] = [];
  const queue = [...words];
  for (let word = queue.shift(); word !== undefined; word = queue.shift()) {
    if (word === "--quick") quick = true;
    else if (word === "--json") json = true;
    else if (/^--only(=|$)/.test(word)) only = listOf("suite", suites, "--only", word, queue, faults);
    else if (/^--trees(=|$)/.test(word))
      trees = { trees: listOf("tree", treeNames, "--trees", word, queue, faults) };
    else faults.push(`unknown option ${word}`);
  }
  return faults.length > 0
    ? { kind: "faults", faults }
    : { kind: "run", run: { only, quick, json, ...trees } };
}

/** What stands behind an option's `=` or in the next word, in the order of `known`. */
function listOf<Name extends string>(
  kind: string,
  known: readonly Name[],
  option: string,
  word: string,
  queue: string[],
  faults: string[],
): Name[] {
  const value = word === option ? (queue.shift() ?? "") : word.slice(option.length + 1);
  const names = value.split(",").filter((name) => name !== "");
  if (names.length === 0) faults.push(`${option} expects one or more of ${known.join(",")}`);
  for (const name of names) if (!known.some((each) => each === name)) faults.push(`unknown ${kind} ${name}`);
  return known.filter((each) => names.includes(each));
}
