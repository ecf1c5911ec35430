import { secretKey } from "./public-fields.ts";
import { secretSpans, type Span } from "./secret-patterns.ts";

/** A shorter value would match all over ordinary text. */
const shortest = 4;

/** A shorter secret is removed only where it is a word of its own. */
const shortestInsideWords = 8;

/** Removes secrets from text: the values that it has been given, and everything that has the form of a secret. */
export class Redactor {
  readonly #secrets = new Set<string>();
  /** The lengths of the secrets by their first characters, so that the time for a text does not grow with their number. */
  readonly #lengths = new Map<string, Set<number>>();
  readonly #numbers = new Map<string, number>();

  /** Adds a secret, with the encodings in which programs quote it. */
  add(secret: string): void {
    if (secret.length < shortest) return;
    const bytes = Buffer.from(secret);
    const encoded =
      secret.length > 256
        ? []
        : [
            JSON.stringify(secret).slice(1, -1),
            encodeURIComponent(secret.toWellFormed()),
            bytes.toString("hex"),
            bytes.toString("base64").replace(/=+$/, ""),
          ];
    for (const form of [secret, ...encoded]) {
      const start = form.slice(0, shortest);
      this.#lengths.set(start, (this.#lengths.get(start) ?? new Set<number>()).add(form.length));
      this.#secrets.add(form);
    }
  }

  /** Replaces each secret with a placeholder such as `(secret-3)`. Equal values get the same number, so that a reader can follow an ID. */
  redact(text: string): string {
    return this.#replace(text, [...this.#knownSpans(text), ...secretSpans(text)]);
  }

  /** Like `redact`, for a name or a path that data refers to. It removes only the known secrets, because a long name can look like a key. */
  redactName(text: string): string {
    return this.#replace(text, [...this.#knownSpans(text)]);
  }

  #replace(text: string, spans: readonly Span[]): string {
    const merged: [number, number][] = [];
    for (const [start, end] of spans.toSorted(([a], [b]) => a - b)) {
      const last = merged.at(-1);
      if (last !== undefined && start < last[1]) last[1] = Math.max(last[1], end);
      else merged.push([start, end]);
    }
    const parts = merged.map(([start, end], index) => {
      const secret = text.slice(start, end);
      if (!this.#numbers.has(secret)) this.#numbers.set(secret, this.#numbers.size + 1);
      return `${text.slice(merged[index - 1]?.[1] ?? 0, start)}(secret-${this.#numbers.get(secret)})`;
    });
    return parts.join("") + text.slice(merged.at(-1)?.[1] ?? 0);
  }

  *#knownSpans(text: string): Generator<Span> {
    const isLetter = (index: number): boolean => /[a-z\d]/i.test(text.charAt(index));
    for (let start = 0; start + shortest <= text.length; start += 1) {
      for (const length of this.#lengths.get(text.slice(start, start + shortest)) ?? []) {
        const end = start + length;
        if (end > text.length || !this.#secrets.has(text.slice(start, end))) continue;
        if (length >= shortestInsideWords || !(isLetter(start - 1) || isLetter(end))) yield [start, end];
      }
    }
  }
}

/** Returns the parts of a file or a value that another program may quote on their own, such as a word in one of its lines. */
export function fragmentsOf(content: string): string[] {
  const words = content.split(/[\s=:,;@"'\0]+/).filter((word) => word.length >= 6 && !isOrdinary(word));
  const lines = linesOf(content).filter((line) => line.length >= shortestInsideWords);
  return [...evidentSecretsIn(content), ...lines, ...words];
}

/** Returns the whole content, and the parts that their key or their form marks as secret. */
export function evidentSecretsIn(content: string): string[] {
  const values = linesOf(content).flatMap((line) => {
    const [, key = "", value = ""] = /^([\w.-]{1,100})(?:\s*[=:]\s*|\s+)["']?(.*?)["']?$/.exec(line) ?? [];
    return secretKey.test(key) ? value : [];
  });
  const matches = secretSpans(content).map((span) => content.slice(...span).replaceAll(/^["']|["']$/g, ""));
  return [content.trim(), ...values, ...matches];
}

function linesOf(content: string): string[] {
  return content.split(/[\r\n\0]+/).map((line) => line.trim());
}

/** Returns true for a path, an address, a systemd unit, or a short word or name without digits. */
function isOrdinary(word: string): boolean {
  if (/^[A-Za-z][\w.-]*\.(?:service|socket|target|timer|mount|slice)$/.test(word)) return true;
  return /^(?:\/[\w./-]*|[\d./-]*[./-][\d./-]*|[A-Za-z][a-z._-]{0,14})$/.test(word);
}
