import { chownSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { ClusterRack } from "../cluster/cluster-rack.ts";

export type ListReport = {
  done: number;
  failed: number;
  left: number;
  leftOut?: string[];
  changed?: string[];
  tasks: {
    line: number;
    command: string;
    state: string;
    node?: string;
    log?: string;
    exitStatus?: number;
    signal?: number;
    lost?: true;
    timedOut?: true;
  }[];
};

/** Returns a redirection whose file mexec cannot know, so that tasks which record their starts in one file are still spread. */
export const appendTo = (file: string): string => `>>$(echo ${file})`;

const user = { uid: 64_001, gid: 64_001 };

/** A user's shared directory on the first member of a rack, with a list of tasks in the file `list`. */
export class ListDirectory {
  readonly path: string;
  readonly #env: Record<string, string>;

  constructor(cluster: ClusterRack, lines: readonly string[], env: Record<string, string> = {}) {
    this.path = mkdtempSync(join(cluster.shared, "list-"));
    chownSync(this.path, user.uid, user.gid);
    this.#env = { ...cluster.command(1, "mexec").env, PATH: `/usr/bin:/bin:${cluster.place}`, ...env };
    this.write("list", lines.join("\n"));
  }

  write(name: string, content: string | Buffer = ""): void {
    writeFileSync(join(this.path, name), content);
  }

  /** Returns no lines if the file does not exist. */
  lines(name: string): string[] {
    const file = join(this.path, name);
    return existsSync(file) ? readFileSync(file, "utf8").split("\n").filter(Boolean) : [];
  }

  bash(script: string) {
    const options = { cwd: this.path, ...user, extendEnv: false, reject: false, stdin: "ignore" } as const;
    return execa("bash", ["--norc", "-c", script], { ...options, env: this.#env });
  }

  /** The returned process is mexec itself. */
  run(options = "") {
    return this.bash(`exec mexec --list list ${options}`);
  }

  async report(): Promise<ListReport> {
    return JSON.parse((await this.run("--dry-run --json")).stdout) as ListReport;
  }
}
