import type { Config } from "../../state/config/config.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { FeatureFindings } from "../../state/model/findings.ts";
import type { SlurmCluster } from "../../workload/slurm/cluster.ts";
import { unreachableFromHead } from "./unreachable.ts";

/** Shows in the status that the head is a test head, and what it leaves out. */
export const isolationFindings: FeatureFindings<{
  config: Config;
  directory: Directory;
  slurm: SlurmCluster;
}> = {
  status: ({ config, directory, slurm }) => {
    if (config.isolation === undefined) return {};
    const setup = {
      controller: slurm.setup?.controller,
      conf: slurm.runsController ? slurm.siteConf().text : "",
    };
    return {
      testCluster: { kind: config.isolation.kind, leftOut: unreachableFromHead(config, directory, setup) },
    };
  },
};
