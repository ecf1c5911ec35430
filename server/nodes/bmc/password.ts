import { randomInt } from "node:crypto";

const classes = ["abcdefghijkmnpqrstuvwxyz", "ABCDEFGHJKLMNPQRSTUVWXYZ", "23456789", "_+."];
const alphabet = classes.join("");

/** Every BMC accepts 16 characters. */
const length = 16;

/**
 * Generates a password of about 90 bits that passes the rules of BMC vendors. It starts with a letter and has all four classes of
 * characters. No character repeats its predecessor or follows it in the alphabet.
 */
export function generateBmcPassword(): string {
  for (;;) {
    const characters = Array.from({ length }, () => alphabet.charAt(randomInt(alphabet.length)));
    const password = characters.join("");
    const codes = Buffer.from(password.toLowerCase());
    const hasRun = codes.some((code, index) => index > 0 && Math.abs(code - (codes[index - 1] ?? 0)) <= 1);
    const hasAll = classes.every((each) => characters.some((character) => each.includes(character)));
    if (hasAll && !hasRun && /^[a-z]/i.test(password)) return password;
  }
}
