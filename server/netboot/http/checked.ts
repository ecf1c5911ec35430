import type { z } from "zod";
import { AppError, limitErrors } from "../../base/lib/errors.ts";
import { plainMessages } from "../../base/lib/schema-messages.ts";

/** Validates a request body. @throws AppError "invalid" with every validation error and its path */
export function checked<T>(schema: z.ZodType<T>, body: unknown): T {
  const result = schema.safeParse(body, plainMessages);
  if (result.success) return result.data;
  const errors = result.error.issues.map((issue) => ({
    path: issue.path.length === 0 ? ["body"] : issue.path.map(String),
    message: issue.message,
  }));
  throw new AppError("invalid", "the request is malformed", { errors: limitErrors(errors) });
}
