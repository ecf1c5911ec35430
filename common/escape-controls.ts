/** Characters that a terminal obeys instead of showing: C0 and C1 controls, bidirectional controls, and line separators. */
const controls = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;
const controlsInLines = new RegExp(String.raw`[${controls.source}--[\n\t]]`, "gv");

/**
 * Returns the text as one line, with each control character replaced by an escape such as `\n` or `\u001b`. JSON and YAML
 * use the same escapes in double quotes, so their values stay exact.
 */
export function escapeControls(text: string): string {
  return text.replaceAll(controls, escaped);
}

/** Like `escapeControls`, but keeps line feeds and tabs. */
export function escapeControlsInLines(text: string): string {
  return text.replaceAll(controlsInLines, escaped);
}

/** Returns a copy of a JSON value with `escapeControls` applied to every string in it. */
export function withEscapedControls<T extends object>(value: T): T {
  return JSON.parse(JSON.stringify(value), (_key, item: unknown) =>
    typeof item === "string" ? escapeControls(item) : item,
  ) as T;
}

function escaped(control: string): string {
  if (control === "\n") return String.raw`\n`;
  if (control === "\r") return String.raw`\r`;
  if (control === "\t") return String.raw`\t`;
  return `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
