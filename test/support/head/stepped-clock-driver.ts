// Preloaded into a head to shift its wall clock by the milliseconds in the file PROVISION_TEST_CLOCK_FILE.
import { readFileSync } from "node:fs";

const file = process.env["PROVISION_TEST_CLOCK_FILE"] ?? "";
const realNow = Date.now;
let offsetMs = 0;

const read = (): void => void (offsetMs = Number(readFileSync(file, "utf8")));
read();
setInterval(read, 100).unref();

Date.now = () => realNow() + offsetMs;
globalThis.Date = new Proxy(Date, {
  construct: (target, values, subclass) =>
    Reflect.construct(target, values.length === 0 ? [Date.now()] : values, subclass),
});
