import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { extname, join } from "node:path";
import type { RequestHandler } from "express";
import { htmxScript, templateDirectory } from "../../paths.ts";

type Asset = { url: string; type: string; content: Buffer };

/** The files of templates/web/styles, in the order in which they make up the style sheet. */
const styles = ["base", "frame", "controls", "lists", "overview", "node", "narrow"];

let loaded: Readonly<Record<string, Asset>> | undefined;

function assets(): Readonly<Record<string, Asset>> {
  const own = (name: string): Asset => readAsset(name, join(templateDirectory("web"), "static", name));
  return (loaded ??= {
    style: readAsset(
      "dashboard.css",
      ...styles.map((name) => join(templateDirectory("web"), "styles", `${name}.css`)),
    ),
    script: own("dashboard.js"),
    session: own("session.js"),
    theme: own("theme.js"),
    icon: own("icon.svg"),
    htmx: readAsset("htmx.js", htmxScript()),
  });
}

/** The URL contains a hash of the content, so browsers may cache it for good. */
function readAsset(name: string, ...files: string[]): Asset {
  const content = Buffer.concat(files.map((file) => readFileSync(file)));
  const hash = createHash("sha256").update(content).digest("hex").slice(0, 12);
  return { url: `/static/${hash}/${name}`, type: extname(name), content };
}

/** Returns the URLs of the style sheet, the scripts and the icon, by their names in the layout. */
export function assetUrls(): Record<string, string> {
  return Object.fromEntries(Object.entries(assets()).map(([name, { url }]) => [name, url]));
}

/** Serves the assets from memory. They need no session, because the login page uses them. */
export const serveAssets: RequestHandler = (request, response, next) => {
  const asset = Object.values(assets()).find(({ url }) => url === request.path);
  if (asset === undefined) return next();
  response.type(asset.type).set("cache-control", "public, max-age=31536000, immutable").end(asset.content);
};
