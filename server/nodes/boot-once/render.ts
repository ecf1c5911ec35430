import { AppError, type ValidationError } from "../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import { compileTemplate } from "../../base/template/engine.ts";
import { argumentsLength, kernelArgumentError } from "../../state/model/kernel-arguments.ts";
import { siteDialect } from "../overlay/files/site-dialect.ts";
import type { OrderRequest } from "./requests.ts";

export type Rendered = { arguments: string[]; answer: string | undefined };

/** Renders the texts of an order for one node. `view` has the variables of its `files` templates, and `answerUrl` is added to it. */
export type RenderOrder = (node: string, view: object, answerUrl: string) => Promise<Rendered>;

/** Compiles the kernel arguments and the answer file of a request. It and its result throw AppError "invalid". */
export function compileOrder({ arguments: sources = [], answerFile }: OrderRequest): RenderOrder {
  if (answerFile !== undefined && Buffer.byteLength(answerFile.template) > limits.templateBytes)
    throw refusal([{ path: ["answerFile"], message: exceedsLimit(limits.templateBytes, "bytes") }]);
  const argumentTemplates = sources.map((source, at) =>
    compileTemplate(source, `kernel argument ${at + 1}`, siteDialect),
  );
  const answerTemplate = answerFile && compileTemplate(answerFile.template, answerFile.name, siteDialect);
  let answerBytes = 0;

  const render = async (view: object, answerUrl: string): Promise<Rendered> => {
    if (answerFile !== undefined) Object.assign(view, { answerUrl });
    const list = argumentTemplates.map((template) => template.render(view)).filter((text) => text !== "");
    const errors = list.flatMap((text) => kernelArgumentError(text) ?? []);
    if (argumentsLength(list) > limits.oneTimeArguments)
      errors.push(`their length ${exceedsLimit(limits.oneTimeArguments, "characters")}`);
    if (answerFile !== undefined && !list.some((text) => text.includes(answerUrl)))
      errors.push("none contains {{answerUrl}}, so the program would not find its answer file");
    if (errors.length > 0) throw refusal(errors.map((message) => ({ path: ["arguments"], message })));
    const answer = await answerTemplate?.renderInSlices(view);
    answerBytes += Buffer.byteLength(answer ?? "");
    if (answerBytes > limits.oneTimeAnswerBytes) {
      const message = `the size of all rendered files ${exceedsLimit(limits.oneTimeAnswerBytes, "bytes")}`;
      throw refusal([{ path: ["answerFile"], message }]);
    }
    return { arguments: list, answer };
  };

  return (node, view, answerUrl) =>
    render(view, answerUrl).catch((error: unknown) => {
      if (!(error instanceof AppError)) throw error;
      throw refusal(error.errors.map((each) => ({ ...each, message: `${each.message} (${node})` })));
    });
}

export function refusal(errors: readonly ValidationError[]): AppError {
  return new AppError("invalid", "no one-time boot was ordered", { errors });
}
