import { readFile } from "node:fs/promises";
import type { Plugin } from "esbuild";
import { AppError, messageOf } from "../../base/lib/errors.ts";
import { agentEntryPoints, prebuiltAgentProgram } from "../../paths.ts";

export type Bundles = Readonly<Record<keyof typeof agentEntryPoints, Uint8Array>>;

/** `mexec` is absent where the head cannot compile it. */
export type NodePrograms = Omit<Bundles, "head"> & { readonly mexec?: Uint8Array };

const bundleNames = Object.keys(agentEntryPoints) as (keyof Bundles)[];

/**
 * Returns each agent program as one file for Node 26. A package brings them, and a checkout builds them here, so agents always
 * match the head's protocol. They are not minified, so that administrators can read what runs on a node.
 */
export async function bundlePrograms(): Promise<Bundles> {
  const read = async (name: keyof Bundles) => {
    const file = prebuiltAgentProgram(name);
    return file === undefined ? [] : [[name, await readFile(file)] as const];
  };
  const prebuilt = (await Promise.all(bundleNames.map(read))).flat();
  return prebuilt.length > 0 ? (Object.fromEntries<Uint8Array>(prebuilt) as Bundles) : buildPrograms();
}

/**
 * An `import` of a built-in module evaluates all its exports, which for node:tls loads the public root certificates. With this plugin,
 * a program loads only what it uses, and needs several megabytes less.
 */
const lazyBuiltins: Plugin = {
  name: "lazy-builtins",
  setup(build) {
    build.onResolve({ filter: /^node:/ }, ({ path }) => ({ path, namespace: "builtin" }));
    build.onLoad({ filter: /^/, namespace: "builtin" }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule(${JSON.stringify(path)});`,
    }));
  },
};

async function buildPrograms(): Promise<Bundles> {
  const { build, stop } = await import("esbuild");
  try {
    const { outputFiles } = await build({
      entryPoints: { ...agentEntryPoints },
      outdir: "/",
      bundle: true,
      write: false,
      format: "esm",
      platform: "node",
      target: "node26",
      charset: "utf8",
      logLevel: "silent",
      plugins: [lazyBuiltins],
      // Ignores any tsconfig.json in a parent directory.
      tsconfigRaw: {},
    });
    const contentOf = (name: string): Uint8Array => {
      const file = outputFiles.find(({ path }) => path.endsWith(`/${name}.js`));
      if (file === undefined) throw new Error(`esbuild produced no output for ${name}`);
      return file.contents;
    };
    return Object.fromEntries(bundleNames.map((name) => [name, contentOf(name)])) as Bundles;
  } catch (error) {
    throw new AppError("environment", `cannot bundle the node agent: ${messageOf(error)}`, {
      hint: "run scripts/setup, which installs esbuild for this machine",
      cause: error,
    });
  } finally {
    // esbuild keeps a process for the next build; there is none.
    await stop();
  }
}
