/* Runs the command locally instead of on another node. */
#define _GNU_SOURCE
#include <errno.h>
#include <string.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include "detach.h"
#include "own-job.h"
#include "run.h"

int run_at_home(const struct run *run) {
  const struct run_options *options = run->options;
  struct sysinfo machine;
  /* The caller of a recipe line first obtains one of mpmake's local slots. */
  run->loss->declined = options->recipe;
  if (options->recipe) return STATUS_FAILED;
  /* This enforces --memory if there is no agent, or one that does not enforce it. */
  if (options->memory_mib > 0 && sysinfo(&machine) == 0) {
    const unsigned long long total_mib = (unsigned long long)machine.totalram * machine.mem_unit >> 20, needed_mib = options->memory_mib;
    if (needed_mib > total_mib) return own_job_refuse("the job needs %llu MiB of memory, and this machine has %llu MiB", needed_mib, total_mib);
  }
  if (options->directory != NULL && chdir(options->directory) != 0)
    return own_job_refuse("cannot change directory to %s: %s", options->directory, strerror(errno));
  if (options->run_here != NULL) return options->run_here(options);
  if (options->detach && !detach_redirect()) return own_job_refuse("cannot write %s: %s", options->output, strerror(errno));
  return run_as_parent(options);
}
