import { randomUUID } from "node:crypto";
import Handlebars from "handlebars";
import { mapInSteps, type Steps } from "../lib/steps.ts";
import { Budget, checkSource } from "./bounds.ts";
import { helpers } from "./quoting.ts";
import { strictProgram, text } from "./strict-program.ts";

/** A compiled template. All methods throw Handlebars' errors, and an error past the limits on work and output. */
export type Program = {
  render: (view: object) => string;
  /** Renders the same text, with one step for each item of the outer loops over the view's `nodes`. */
  renderInSteps: (view: object) => Steps<string>;
  /**
   * Finds the same errors in a time that does not depend on the number of `nodes`. All of them have the same fields, so a loop
   * visits only the first and the last, and work and output are extrapolated. The result is not the real text.
   */
  sample: (view: object) => string;
};

/** Renders a loop over `count` nodes. `item` renders one iteration. */
type NodeLoop = (count: number, item: (index: number) => string) => string;

/** The state of the rendering that is running. Helpers are synchronous, so there is only one at a time. */
type Rendering = { budget: Budget; nodeLoop: NodeLoop | undefined };

let current: Rendering = { budget: new Budget(), nodeLoop: undefined };

function within(rendering: Rendering, render: () => string): string {
  current = rendering;
  return rendering.budget.block(render);
}

/** Compiles a template. @throws Handlebars' errors, and an error past the limits on tokens and nesting */
export function compileProgram(source: string): Program {
  checkSource(source);
  const run = engine.compile<object>(strictProgram(source), compileOptions);
  return {
    render: (view) => within({ budget: new Budget(), nodeLoop: undefined }, () => run(view)),
    sample: (view) => {
      const budget = new Budget();
      const nodeLoop: NodeLoop = (count, item) => {
        const { weight } = budget;
        const first = item(0);
        budget.weight = weight * (count - 1);
        const last = item(count - 1);
        budget.weight = weight;
        return first + last;
      };
      return within({ budget, nodeLoop }, () => run(view));
    },
    *renderInSteps(view) {
      const budget = new Budget();
      // Each loop leaves a mark in the text, which its output replaces.
      const mark = randomUUID();
      const loops: Parameters<NodeLoop>[] = [];
      const pieces = within({ budget, nodeLoop: (...loop) => mark + (loops.push(loop) - 1) + mark }, () =>
        run(view),
      ).split(mark);
      const inner = { budget, nodeLoop: undefined };
      for (let at = 1; at < pieces.length; at += 2) {
        const [count, item] = loops[Number(pieces[at])] as Parameters<NodeLoop>;
        const rows = yield* mapInSteps(Array.from({ length: count }).keys(), (index) => {
          current = inner;
          return item(index);
        });
        pieces[at] = rows.join("");
      }
      return pieces.join("");
    },
  };
}

/** A private instance, whose helpers count their work. */
const engine = Handlebars.create();
const valueHelpers = { ...helpers, text };

for (const [name, helper] of Object.entries(valueHelpers)) {
  engine.registerHelper(name, (value: unknown, options: Parameters<typeof text>[1]) => {
    const output: string | undefined = helper(value, options);
    current.budget.spend(output?.length);
    return output;
  });
}

type BlockHelper = (this: unknown, ...args: unknown[]) => string;

for (const name of ["if", "with", "lookup", "blockHelperMissing"]) {
  const builtIn = engine.helpers[name] as BlockHelper;
  engine.registerHelper(name, function (this: unknown, ...args: unknown[]) {
    current.budget.spend();
    return builtIn.apply(this, args);
  });
}

const builtInEach = engine.helpers["each"] as BlockHelper;

engine.registerHelper(
  "each",
  function (this: unknown, list: unknown, options: Handlebars.HelperOptions | undefined) {
    if (options?.fn === undefined) return builtInEach.call(this, list, options);
    const { budget, nodeLoop } = current;
    budget.spend();
    const fn: Handlebars.TemplateDelegate = (item, runtime) => budget.block(() => options.fn(item, runtime));
    const data = options.data as { root: { nodes?: unknown } };
    if (nodeLoop === undefined || !Array.isArray(list) || list.length < 2 || list !== data.root.nodes)
      return builtInEach.call(this, list, { ...options, fn });
    return nodeLoop(list.length, (index) => {
      const position = { key: index, index, first: index === 0, last: index === list.length - 1 };
      return fn(list[index], { data: Object.assign(Handlebars.createFrame(data) as object, position) });
    });
  },
);

const compileOptions = {
  strict: true,
  noEscape: true,
  knownHelpersOnly: true,
  knownHelpers: Object.fromEntries(Object.keys(valueHelpers).map((name) => [name, true])) as KnownHelpers,
};
