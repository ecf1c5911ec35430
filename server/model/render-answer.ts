/** Everything a node receives when it boots. */
export type RenderAnswer = {
  node: string;
  image: string;
  /** `10.0.2.0/24 on rack2`; absent where the node's address is of none. */
  network?: string;
  /** `from` where an administrator set it: `node`, `group compute`, `network 10.0.2.0/24`, `site`. */
  dhcp: readonly {
    client: string;
    options: readonly { name: string; value: string; from?: string }[];
  }[];
  bootScript: string;
  kernelArguments: string;
  files: readonly RenderedFile[];
};

export type RenderedFile = {
  path: string;
  /** As `ls` counts: `0644`. */
  mode: string;
  bytes: number;
  /** Absent for secrets and for what is not text. */
  text?: string;
  secret: boolean;
};
