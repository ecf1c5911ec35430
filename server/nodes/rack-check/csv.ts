import { escapeControls } from "../../../common/escape-controls.ts";
import { naturalOrder } from "../../../common/natural-order.ts";
import type { RackCheck } from "../../state/model/responses/rack-check.ts";

/** Returns the findings as CSV for the vendor, ordered by serial number. The byte order mark makes spreadsheets read it as UTF-8. */
export function rackCheckCsv({ nodes, findings }: Pick<RackCheck, "nodes" | "findings">): string {
  const kinds = new Map(nodes.map(({ name, kind }) => [name, kind]));
  const rows = findings
    .toSorted((one, other) => naturalOrder(one.serial ?? "", other.serial ?? ""))
    .map(({ serial, node, check, item, found, expected }) => [
      serial,
      node,
      kinds.get(node),
      check,
      item,
      found,
      expected,
    ]);
  const header = ["serial", "node", "kind", "check", "item", "found", "expected"];
  return `\uFEFF${[header, ...rows].map((row) => `${row.map(cell).join(",")}\r\n`).join("")}`;
}

/** An apostrophe keeps a cell text where a spreadsheet would run a formula, or turn a version such as 2.10 into a number or a date. */
function cell(value = ""): string {
  const text = escapeControls(value);
  const guarded = /^\s*[=+\-@'＝＋－＠]|^[\d.,/:-]+(?:e\+?\d+)?$/i.test(text) ? `'${text}` : text;
  // A spreadsheet that splits at semicolons ignores quotes in the middle of what it takes for a cell.
  const safe = guarded.replaceAll(/;(?=["\s]*[=+\-@])/g, ";'");
  return /[",;]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}
