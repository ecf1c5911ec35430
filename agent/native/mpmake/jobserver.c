#define _GNU_SOURCE
#include "jobserver.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static void create_pipe(int *ends, struct token_pipe *described) {
  struct stat status;
  if (pipe2(ends, O_CLOEXEC) != 0 || fstat(ends[0], &status) != 0) abort();
  snprintf(described->path, sizeof described->path, "/proc/%d/fd/%d", getpid(), ends[0]);
  described->inode = status.st_ino;
}

/* A parent make puts the variables of its command line after " -- " in MAKEFLAGS, so options must come before that. */
static void add_flags(const int *ends, unsigned limit) {
  const char *flags = getenv("MAKEFLAGS") == NULL ? "" : getenv("MAKEFLAGS");
  const char *variables = strncmp(flags, "-- ", 3) == 0 ? flags : strstr(flags, " -- ");
  if (variables == NULL) variables = flags + strlen(flags);
  char *text;
  if (asprintf(&text, "%.*s -j%.0u --jobserver-auth=%d,%d%s%s", (int)(variables - flags), flags, limit, ends[0], ends[1], variables[0] == '-' ? " " : "", variables) < 0) abort();
  setenv("MAKEFLAGS", text, 1);
  free(text);
}

void jobserver_begin(struct jobserver *jobserver, struct build_setup *setup, unsigned processors, unsigned limit) {
  create_pipe(jobserver->local, &setup->local);
  create_pipe(jobserver->cluster, &setup->cluster);
  jobserver->taker = open(setup->cluster.path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  memcpy(setup->jobserver, jobserver->local, sizeof setup->jobserver);
  /* Each program runs its first job without a token. */
  for (unsigned jobs = 1; jobs < processors && jobs != limit && write(jobserver->local[1], "+", 1) == 1; jobs++) {}
  add_flags(jobserver->local, limit);
}

void jobserver_adjust(struct jobserver *jobserver, unsigned jobs) {
  char token;
  while (jobserver->tokens + 1 < jobs && write(jobserver->cluster[1], "+", 1) == 1) jobserver->tokens++;
  while (jobserver->tokens > 0 && jobserver->tokens + 1 > jobs && read(jobserver->taker, &token, 1) == 1) jobserver->tokens--;
}
