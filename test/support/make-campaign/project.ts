import { type Random, seededRandom } from "../general/seed.ts";
import {
  crashStep,
  forms,
  freeRecipe,
  freeTargets,
  lockedLines,
  nodeTroubles,
  privateSteps,
  sharedSteps,
  sideSteps,
} from "./recipes.ts";

export type Files = Record<string, string>;

export type Project = {
  /** The files to write before each build: first the whole project, and then the edits. */
  rounds: readonly Files[];
  /** The options for mpmake only. */
  options: readonly string[];
};

/** What the rules of one makefile have in common. `shared` has only a few steps, so that several rules meet in each. */
type Theme = { shared: readonly string[]; crashes: boolean; locksLines: boolean };

type Rule = { name: string; target: string; text: string };

const pick = <Item>(random: Random, items: readonly Item[]): Item =>
  items[Math.floor(random() * items.length)];

const pickPart = <Part>(random: Random, parts: Readonly<Record<string, Part>>): Part =>
  pick(random, Object.values(parts));

function generateRule(
  random: Random,
  earlier: readonly Rule[],
  { shared, crashes, locksLines }: Theme,
): Rule {
  const name = `r${earlier.length}`;
  const form = pickPart(random, forms);
  const steps = ["cksum $^", pickPart(random, privateSteps)];
  const commands = [...form.commands];
  const sometimes = (chance: number, step: string): void => {
    if (random() >= chance) return;
    const list = random() < 0.6 ? steps : commands;
    // The first command may create the directory of the target.
    list.splice(1 + Math.floor(random() * list.length), 0, step);
  };
  for (const step of shared) sometimes(0.2, step);
  // The other rules get time to build on the first rule's change, before that rule fails on its node.
  if (earlier.length === 0 && random() < 0.5) steps.unshift(shared[0], nodeTroubles["lateFailure"]);
  sometimes(0.2, pickPart(random, sideSteps));
  sometimes(0.35, pickPart(random, nodeTroubles));
  sometimes(crashes ? 0.7 : 0, crashStep);
  sometimes(0.04, `[ $ROUND = ${pick(random, [0, 1])} ]`);
  const recipe = commands
    .map((command, index) => (index === 0 ? "" : random() < 0.15 ? "\n\t" : " && ") + command)
    .concat(locksLines && random() < 0.5 ? lockedLines.map((line) => `\n\t${line}`) : [])
    .join("")
    .replace("WORK", () => `{ ${steps.join(" && ")}; }`)
    .replaceAll(/\$(?![@<^])/g, () => "$$")
    .replaceAll("NAME", name)
    .replaceAll("NUMBER", String(earlier.length));
  const target = form.target.replace("NAME", name);
  const needed = earlier.filter(() => random() < 0.08).map((rule) => rule.target);
  return { name, target, text: `${target}: ${[`${name}.c`, ...needed].join(" ")}\n\t${recipe}\n` };
}

const fixedFiles: Files = {
  "template/settings": "steps=3\n",
  on: '#!/bin/sh\n[ "$(readlink /proc/self/ns/net)" = "net:[$1]" ]\n',
  wrapper: '#!/bin/sh\nexec cc -Wa,--defsym,place=$(cat $LOCAL/differs) "$@"\n',
  lint: '#!/bin/sh\necho "checked $3" >>lint.log\n',
};

/** Returns a project that is safe for `make -j -k`. The same seed always gives the same project. */
export function generateProject(seed: number): Project {
  const random = seededRandom(seed);
  // A shared file may be named like the target of one rule, and then looks like an output of that rule.
  const common = pick(random, ["common", "r0", "r1.out", "r1.o"]);
  const first = random() < 0.25 ? sharedSteps["database"] : pickPart(random, sharedSteps);
  const shared = [first, pickPart(random, sharedSteps)].map((step) => step.replaceAll("COMMON", common));
  const theme = { shared, crashes: random() < 0.1, locksLines: seed % 8 === 0 };
  const rules: Rule[] = [];
  while (rules.length < 8) rules.push(generateRule(random, rules, theme));
  const special = pick(random, ["", "", ".DELETE_ON_ERROR:\n", ".ONESHELL:\n", "SHELL = /bin/bash\n"]);
  // A rule may be sent unobserved only if it works on every node.
  const portable = rules.filter((rule) => !/LOCAL|NETWORK|mktemp|tac|cc -|ccache/.test(rule.text));
  const sent = seed % 5 === 0 && !theme.crashes ? portable.map((rule) => rule.target) : [];
  const remote = `export MPMAKE_REMOTE = ${sent.join(" ")}\n`;
  // With .ONESHELL, a recipe would otherwise hide that it has failed because of the node's identity, which mpmake does not compare.
  const texts = rules.map(({ text }) =>
    special.includes("ONESHELL") ? text.replaceAll(/^\t.*/gm, "$& || exit") : text,
  );
  const [targets, free] = [rules.map((rule) => rule.target).join(" "), freeTargets.join(" ")];
  const all = `all: ${targets} ${free}\n${free}: round | ${targets}\n\t${freeRecipe}\n`;
  const files: Files = {
    ...fixedFiles,
    round: "0",
    Makefile: [special, remote, all, ...texts].join(""),
  };
  const edits: Files = { round: "1" };
  for (const { name } of rules) {
    files[`${name}.c`] = `int ${name} = 1;\n`;
    for (const path of ["%.notes", ".deps/%.Po", "queue/%.0", "queue/%.1", "stale/%.0", "stale/%.1"])
      files[path.replace("%", name)] = `${path}\n`;
    if (random() < 0.7) edits[`${name}.c`] = `int ${name} = ${pick(random, [1, 2, 3])};\n`;
  }
  return { rounds: [files, edits], options: random() < 0.6 ? ["--force-remote"] : [] };
}
