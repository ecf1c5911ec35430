#define _GNU_SOURCE
#include "remote-job.h"

#include <stdlib.h>

#include "../mpmake/jobserver.h"

int remote_job_run(const void *context) {
  const struct remote_job *job = context;
  const struct line *line = job->line;
  /* A make on another node has no jobserver to limit its jobs. */
  jobserver_hide();
  unsetenv("CARGO_MAKEFLAGS");
  return run_command(&(struct run_options){
      .arguments = job->words,
      .architecture = line->build->any_architecture ? "any" : NULL,
      .target = line->target[0] == '\0' ? NULL : line->target,
      .command = job->recipe->command[0] == '\0' ? "sh" : job->recipe->command,
      .part_of = line->build->job[0] == '\0' ? NULL : line->build->job,
      .loss = job->loss,
      .recipe = true,
      .needs_locale = !job->recipe->compiles && !matches_any("/usr/lib/locale/any", getenv(IGNORE_VARIABLE)),
      /* mexec reads ahead, and would take input that is meant for another recipe. */
      .no_stdin = true,
  });
}
