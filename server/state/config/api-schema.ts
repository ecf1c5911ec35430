import { z } from "zod";
import { described, optional } from "../../base/lib/described.ts";
import { absolutePath, port, toggle } from "./field-types.ts";

export const defaultApiPort = 8470;

const addressText = "expected an IP address such as 127.0.0.1, 0.0.0.0 or ::";
const urlText = "expected a URL without a path, such as https://head.example.org:8470";
const url = z
  .string(urlText)
  .refine((text) => /^https?:\/\/[^\s/?#@\\]+\/?$/.test(text) && URL.canParse(text), urlText)
  .transform((text) => text.replace(/\/$/, ""));

const tls = z.strictObject({
  certificate: described(
    absolutePath.clone(),
    "The PEM file with the certificate, followed by any intermediate certificates.",
    "/etc/provision/api.crt",
  ),
  key: described(
    absolutePath.clone(),
    "The PEM file with the unencrypted private key.",
    "/etc/provision/api.key",
  ),
});

export const apiSchema = z
  .strictObject({
    enabled: toggle(true, "Whether to listen. The Unix socket works regardless."),
    address: described(
      z.string(addressText).refine(isIpAddress, addressText).default("127.0.0.1"),
      "The IP address to listen on. 127.0.0.1 and ::1 each include the other. Any other than a loopback address requires `tls`.",
    ),
    port: optional(
      port,
      `The TCP port. The default is ${defaultApiPort}. While it is in use, the head serves its nodes and reports a problem.`,
      defaultApiPort,
    ),
    tls: optional(tls, "The certificate and key for HTTPS. If unset, the listener uses plain HTTP."),
    url: optional(
      url,
      "The base URL for links, if clients reach the head under another name or through a reverse proxy.",
      "https://head.example.org:8470",
    ),
  })
  .refine(
    (api) => api.tls !== undefined || !isIpAddress(api.address) || /^(?:127\.|::1$)/.test(api.address),
    {
      path: ["address"],
      message: "is not a loopback address, so api.tls must give a certificate and a key",
    },
  )
  .prefault({});

function isIpAddress(text: string): boolean {
  return z.ipv4().safeParse(text).success || z.ipv6().safeParse(text).success;
}
