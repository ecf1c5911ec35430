import { build, stop } from "esbuild";
import { AppError, messageOf } from "../lib/errors.ts";
import { agentEntryPoints } from "../paths.ts";

export type Bundles = Readonly<Record<keyof typeof agentEntryPoints, Uint8Array>>;

/** `mexec` is absent where the head cannot compile it. */
export type NodePrograms = Omit<Bundles, "head"> & { readonly mexec?: Uint8Array };

/**
 * Bundles each agent program into one file for Node 26. The head builds them itself, so agents always match its
 * protocol. They are not minified, so that administrators can read what runs on a node.
 */
export async function bundlePrograms(): Promise<Bundles> {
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
      // Settings of a tsconfig.json that lies about are none of the agent's business.
      tsconfigRaw: {},
    });
    const contentOf = (name: string): Uint8Array => {
      const file = outputFiles.find(({ path }) => path.endsWith(`/${name}.js`));
      if (file === undefined) throw new Error(`esbuild produced no output for ${name}`);
      return file.contents;
    };
    const [agent, storage, mon] = [contentOf("agent"), contentOf("storage"), contentOf("mon")];
    return { agent, storage, mon, head: contentOf("head") };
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
