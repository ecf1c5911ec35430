// Runs the Redfish mock in a network namespace. Usage: redfish-driver.ts PORT PEM-FILE. Prints each request.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { TestContext } from "node:test";
import { RedfishMock } from "./redfish-mock.ts";

const [port, pem = ""] = process.argv.slice(2);
const mock = await new RedfishMock().listen({ after: () => undefined } as unknown as TestContext);
await once(mock.server.close(), "close");
mock.useCertificate(readFileSync(pem, "utf8"));
mock.server.on("request", ({ method, url }) => console.log(`${method} ${url}`));
await once(mock.server.listen(Number(port), "127.0.0.1"), "listening");
console.log("listening");
