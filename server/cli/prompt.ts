import { createInterface } from "node:readline/promises";

/** A question that only "y" or "yes" answers with yes. */
export async function ask(text: string): Promise<boolean> {
  const question = createInterface({ input: process.stdin, output: process.stdout });
  try {
    return /^y(?:es)?$/i.test((await question.question(text)).trim());
  } finally {
    question.close();
  }
}
