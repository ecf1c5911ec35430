import { statSync } from "node:fs";
import { matchesGlob, resolve } from "node:path";
import {
  globalSshdOptions,
  isSshdDropIn,
  sshdConfigDirectory,
  sshdConfigFile,
  sshdOptionOf,
} from "../../../state/model/settings/sshd.ts";
import { Tree } from "../../image/foreign-tree.ts";
import { type OverlayFile, publicFile, textFile } from "./overlay-file.ts";

// Only the site's files decide whether sshd accepts passwords. Installers and cloud-init turn them on in many images.

/** sshd uses the first value of an option, and a plus sign sorts before all digits and letters. */
const firstFile = `${sshdConfigDirectory}/+provision.conf`;

/** The options of each method. Before OpenSSH 8.7, the second name is an option of its own, which turns on the first. */
const methods: Readonly<Record<string, readonly string[]>> = {
  password: ["PasswordAuthentication"],
  "keyboard-interactive": ["KbdInteractiveAuthentication", "ChallengeResponseAuthentication"],
};

type ConfigFile = { path: string; text: string; mode: number };

/** A version of an image never changes, so its files are read once. */
const filesOfImage = new Map<string, ConfigFile[]>();

/** Returns the file that turns off passwords, and corrected copies of the image's files that would override it. */
export function passwordFiles(
  siteFiles: readonly OverlayFile[],
  imageRoot: string | undefined,
): OverlayFile[] {
  const all = imageRoot === undefined ? [] : filesOfImage.getOrInsertComputed(imageRoot, readConfiguration);
  const ofImage = all.filter(({ path }) => !siteFiles.some((file) => file.path === path));
  const siteValues = siteValuesOf(siteFiles);
  const required = ofImage
    .flatMap(({ text }) => globalSshdOptions(text))
    .find(({ keyword }) => keyword === "authenticationmethods");
  // A password in addition to a key is a second factor. Without it, sshd would not start.
  const hasSecondFactor =
    required !== undefined && needsKey(required.value) && namedIn(required.value).length > 0;
  const lines = Object.entries(methods).flatMap(([method, options]) => {
    const value = siteValues.get(method) ?? (hasSecondFactor ? "" : "no");
    return ["yes", "no"].includes(value) ? options.map((option) => `${option} ${value}\n`) : [];
  });
  const allowsPassword = (line: string): boolean => {
    const { keyword = "", value = "" } = sshdOptionOf(line) ?? {};
    if (keyword === "authenticationmethods")
      return (
        !needsKey(value) &&
        (hasSecondFactor || namedIn(value).some((method) => siteValues.get(method) !== "yes"))
      );
    const method = methodOf(keyword);
    return method !== undefined && !hasSecondFactor && wordsOf(value)[0]?.toLowerCase() !== "no";
  };
  const corrected = ofImage.flatMap(({ path, text, mode }) => {
    const edited = text
      .split("\n")
      .map((line) => (allowsPassword(line) ? `# Turned off by Provision: ${line}` : line));
    if (path === sshdConfigFile && !startsWithDropIns(text)) edited.unshift(`Include ${firstFile}`);
    const result = edited.join("\n");
    return result === text ? [] : { ...publicFile(path, Buffer.from(result, "latin1")), mode };
  });
  const comment =
    "# To allow passwords, set these options in a file of the setting files. The image's files cannot.\n";
  return [textFile(firstFile, comment + lines.join("")), ...corrected];
}

/** Returns the value that the site's files give each method for all connections. */
function siteValuesOf(siteFiles: readonly OverlayFile[]): Map<string, string> {
  const values = new Map<string, string>();
  const seen = new Set<OverlayFile>();
  const visit = (matches: (path: string) => boolean): void => {
    for (const file of siteFiles
      .filter(({ path }) => matches(path))
      .toSorted((a, b) => (a.path < b.path ? -1 : 1))) {
      if (seen.has(file)) continue;
      seen.add(file);
      for (const { keyword, value } of globalSshdOptions(new TextDecoder().decode(file.content))) {
        if (keyword === "include")
          for (const pattern of patternsOf(value)) visit((path) => matchesGlob(path, pattern));
        const method = methodOf(keyword);
        if (method !== undefined) values.getOrInsert(method, wordsOf(value)[0]?.toLowerCase() ?? "");
      }
    }
  };
  visit((path) => path === sshdConfigFile);
  visit(isSshdDropIn);
  return values;
}

/** Returns the image's drop-ins, its sshd_config, and all files that they include. */
function readConfiguration(root: string): ConfigFile[] {
  const tree = new Tree(root);
  const expand = (pattern: string): string[] =>
    pattern
      .split("/")
      .slice(1)
      .reduce(
        (parents, part) =>
          parents.flatMap((parent) =>
            tree.list(parent).flatMap((name) => (matchesGlob(name, part) ? resolve(parent, name) : [])),
          ),
        ["/"],
      );
  const paths = new Set([...expand(`${sshdConfigDirectory}/*.conf`), sshdConfigFile]);
  const files: ConfigFile[] = [];
  for (const path of paths) {
    const file = tree.file(path);
    if (file === undefined) continue;
    const text = tree.text(path);
    files.push({ path, text, mode: statSync(file).mode & 0o777 });
    for (const option of text.split("\n").map(sshdOptionOf))
      if (option?.keyword === "include")
        for (const included of patternsOf(option.value).flatMap(expand)) paths.add(included);
  }
  return files;
}

function startsWithDropIns(text: string): boolean {
  const first = text.split("\n").map(sshdOptionOf).find(Boolean);
  return first?.keyword === "include" && patternsOf(first.value)[0] === `${sshdConfigDirectory}/*.conf`;
}

/** sshd also accepts an old name for keyboard-interactive logins. */
function methodOf(keyword: string): string | undefined {
  if (keyword === "skeyauthentication") return "keyboard-interactive";
  return Object.keys(methods).find((method) =>
    methods[method]?.some((option) => option.toLowerCase() === keyword),
  );
}

/** Returns the password methods in a value of AuthenticationMethods. */
function namedIn(lists: string): string[] {
  return Object.keys(methods).filter((method) => wordsOf(lists).some((list) => list.includes(method)));
}

function needsKey(lists: string): boolean {
  return wordsOf(lists).every((list) => /publickey|hostbased|gssapi/.test(list));
}

function patternsOf(value: string): string[] {
  return wordsOf(value).map((pattern) => resolve("/etc/ssh", pattern));
}

function wordsOf(value: string): string[] {
  return (value.replace(/#.*/, "").match(/"[^"]*"|\S+/g) ?? []).map((word) => word.replaceAll(/["']/g, ""));
}
