import { randomUUID } from "node:crypto";
import Handlebars from "handlebars";
import { mapInSlices } from "../lib/slices.ts";
import { messageOf } from "../lib/errors.ts";
import { Budget, checkSource } from "./bounds.ts";
import { type DialectCall, dialectHelper, withDialect } from "./dialect-calls.ts";
import type { Dialect } from "./dialect.ts";
import { refusal } from "./error.ts";
import { NodeSamples } from "./node-samples.ts";
import { helpers } from "./quoting.ts";
import { strictProgram, text } from "./strict-program.ts";

/** A compiled template. All methods throw Handlebars' errors, and an error past the limits on work and output. */
export type Program = {
  render: (view: object) => string;
  /**
   * Renders the same text, but runs the outer loops over the view's `nodes` in slices, because the limit on work allows about a second.
   * `wrap` runs each synchronous part of the rendering.
   */
  renderInSlices: (view: object, wrap?: (part: () => string) => string) => Promise<string>;
  /**
   * Returns a function that finds the errors for views with the same `nodes`, in a time that hardly depends on their number.
   * A loop visits only some of them (node-samples.ts), and work and output are extrapolated. The result is not the real text.
   */
  sampler: () => (view: object) => string;
  /** The names and strings in the template's expressions. It is empty without a dialect. */
  words: ReadonlySet<string>;
};

/** Renders a loop over `nodes`. `item` renders one iteration, and `place` identifies the loop in the template. */
type NodeLoop = (nodes: readonly unknown[], item: (index: number) => string, place: string) => string;

/** The private variables of a block. `listedNode` is the item of the innermost loop over `nodes`. */
type Frame = { root: { nodes?: unknown }; listedNode?: unknown };

type HelperOptions = Handlebars.HelperOptions & { loc: hbs.AST.SourceLocation };

/** The state of the rendering that is running. Helpers are synchronous, so there is only one at a time. */
type Rendering = { budget: Budget; nodeLoop: NodeLoop | undefined };

let current: Rendering = { budget: new Budget(), nodeLoop: undefined };

function within(rendering: Rendering, render: () => string): string {
  current = rendering;
  return rendering.budget.block(render);
}

/** Compiles a template. @throws Handlebars' errors, and an error past the limits on tokens and nesting */
export function compileProgram(source: string, dialect?: Dialect): Program {
  checkSource(source);
  const tree = strictProgram(source);
  const { calls = [], words = new Set<string>() } = dialect === undefined ? {} : withDialect(tree, dialect);
  const compiled = engine.compile<object>(tree, compileOptions);
  const runtime = calls.length === 0 ? {} : { helpers: { [dialectHelper]: helperFor(calls) } };
  const run = (view: object): string => compiled(view, runtime);
  return {
    words,
    render: (view) => within({ budget: new Budget(), nodeLoop: undefined }, () => run(view)),
    sampler: () => {
      const samples = new NodeSamples(
        dialect?.distinguishesNodes(words) === true ? dialect.kindOf : undefined,
      );
      return (view) => {
        const budget = new Budget();
        const nodeLoop: NodeLoop = (nodes, item, place) => {
          const outer = budget.weight;
          const rows = samples.of(nodes, place).map(({ index, weight }) => {
            budget.weight = outer * weight;
            return item(index);
          });
          budget.weight = outer;
          return rows.join("");
        };
        return within({ budget, nodeLoop }, () => run(view));
      };
    },
    async renderInSlices(view, wrap = (part) => part()) {
      const budget = new Budget();
      // Each loop leaves a mark in the text, which its output replaces.
      const mark = randomUUID();
      const loops: Parameters<NodeLoop>[] = [];
      const nodeLoop: NodeLoop = (...loop) => mark + (loops.push(loop) - 1) + mark;
      const pieces = wrap(() => within({ budget, nodeLoop }, () => run(view))).split(mark);
      const inner = { budget, nodeLoop: undefined };
      for (let at = 1; at < pieces.length; at += 2) {
        const [nodes, item] = loops[Number(pieces[at])] as Parameters<NodeLoop>;
        const rows = await mapInSlices(nodes.keys(), (index) => {
          current = inner;
          return wrap(() => item(index));
        });
        pieces[at] = rows.join("");
      }
      return pieces.join("");
    },
  };
}

/** The calls count no steps: the block or the value that uses the result has counted one. */
function helperFor(calls: readonly DialectCall[]): (index: number, ...values: unknown[]) => unknown {
  return (index, ...values) => {
    const options = values.pop() as HelperOptions;
    const { root, listedNode } = options.data as Frame;
    try {
      return calls[index]?.(values, { root, node: listedNode });
    } catch (error) {
      throw refusal(options, messageOf(error));
    }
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

engine.registerHelper("each", function (this: unknown, list: unknown, options: HelperOptions | undefined) {
  if (options?.fn === undefined) return builtInEach.call(this, list, options);
  const { budget, nodeLoop } = current;
  budget.spend();
  const data = options.data as Frame;
  const isNodes = Array.isArray(list) && list === data.root.nodes;
  const fn: Handlebars.TemplateDelegate = (item, runtime) => {
    if (isNodes && runtime !== undefined) (runtime.data as Frame).listedNode = item;
    return budget.block(() => options.fn(item, runtime));
  };
  if (nodeLoop === undefined || !isNodes || list.length < 2)
    return builtInEach.call(this, list, { ...options, fn });
  const item = (index: number): string => {
    const position = { key: index, index, first: index === 0, last: index === list.length - 1 };
    return fn(list[index], { data: Object.assign(Handlebars.createFrame(data) as object, position) });
  };
  return nodeLoop(list, item, `${options.loc.start.line}:${options.loc.start.column}`);
});

const compileOptions = {
  strict: true,
  noEscape: true,
  knownHelpersOnly: true,
  knownHelpers: Object.fromEntries(
    [...Object.keys(valueHelpers), dialectHelper].map((name) => [name, true]),
  ) as KnownHelpers,
};
