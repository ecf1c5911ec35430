/** Slurm looks for these files beside slurm.conf, so the head does too. */
export const slurmSiteFiles: readonly string[] = [
  "acct_gather.conf",
  "burst_buffer.conf",
  "burst_buffer.lua",
  "cgroup.conf",
  "cli_filter.lua",
  "gres.conf",
  "helpers.conf",
  "job_container.conf",
  "job_submit.lua",
  "mpi.conf",
  "oci.conf",
  "plugstack.conf",
  "topology.conf",
  "topology.yaml",
];

/** The subdirectory of the state directory that has the accounting database. */
export const accountingDirectory = "slurm-accounting";

/** The latest dump of the accounting database, relative to the state directory. */
export const accountingDump = `${accountingDirectory}/dumps/latest.sql.gz`;
