import { z } from "zod";

/** Returns the schema of the key `api`, built from the field types of the whole configuration. */
export function apiSchema(port: z.ZodInt, absolutePath: z.ZodType<string, string>) {
  const address = "expected an IP address such as 127.0.0.1, 0.0.0.0 or ::";
  const url = "expected a URL without a path, such as https://head.example.org:8470";
  return z
    .strictObject({
      enabled: z.boolean({ error: "expected true or false" }).default(true),
      address: z.string(address).refine(isIpAddress, address).default("127.0.0.1"),
      port: port.exactOptional(),
      tls: z.strictObject({ certificate: absolutePath, key: absolutePath }).exactOptional(),
      url: z
        .string(url)
        .refine((text) => /^https?:\/\/[^\s/?#@\\]+\/?$/.test(text) && URL.canParse(text), url)
        .transform((text) => text.replace(/\/$/, ""))
        .exactOptional(),
    })
    .refine(
      (api) => api.tls !== undefined || !isIpAddress(api.address) || /^(?:127\.|::1$)/.test(api.address),
      {
        path: ["address"],
        message: "is not a loopback address, so api.tls must give a certificate and a key",
      },
    )
    .prefault({});
}

function isIpAddress(text: string): boolean {
  return z.ipv4().safeParse(text).success || z.ipv6().safeParse(text).success;
}
