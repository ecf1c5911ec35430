import { existsSync } from "node:fs";
import { readMac } from "../../../base/lib/read-address.ts";
import { usageError } from "../../output/errors.ts";
import { readWords } from "../../range-input.ts";
import { inputName } from "../../text-file.ts";

type MacOptions = { macs?: readonly string[]; addMacs?: readonly string[] };

/** Returns the options with the addresses in the files that `--mac` and `--add-mac` name as `@FILE` or `FILE`. @throws AppError */
export async function withMacFiles<Options extends MacOptions>(options: Options): Promise<Options> {
  const result: MacOptions = {};
  for (const field of ["macs", "addMacs"] as const) {
    const values = options[field];
    if (values !== undefined) result[field] = await Promise.all(values.map(listOf));
  }
  return { ...options, ...result };
}

/** Returns a comma-separated list. The file's items can be separated by white space or commas. */
async function listOf(value: string): Promise<string> {
  const lacksPrefix = !value.startsWith("@") && readMac(value).value === undefined && existsSync(value);
  if (!lacksPrefix && !/^@./s.test(value)) return value;
  const file = lacksPrefix ? value : value.slice(1);
  const items = (await readWords(file)).flatMap((word) => word.split(",")).filter((item) => item !== "");
  if (items.length === 0) throw usageError("", `${inputName(file)} has no MAC address`);
  return items.join(",");
}
