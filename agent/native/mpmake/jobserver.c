#define _GNU_SOURCE
#include "jobserver.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../common/wire.h"

static void create_pipe(int *ends, struct token_pipe *described) {
  struct stat status;
  if (pipe2(ends, O_CLOEXEC) != 0 || fstat(ends[0], &status) != 0) abort();
  snprintf(described->path, sizeof described->path, "/proc/%d/fd/%d", getpid(), ends[0]);
  described->inode = status.st_ino;
}

/* A parent make puts the variables of its command line after " -- " in MAKEFLAGS, so options must come before that. */
static void add_flags(const int *ends, unsigned jobs) {
  const char *flags = getenv("MAKEFLAGS") == NULL ? "" : getenv("MAKEFLAGS");
  const char *variables = strncmp(flags, "-- ", 3) == 0 ? flags : strstr(flags, " -- ");
  if (variables == NULL) variables = flags + strlen(flags);
  char *text;
  if (asprintf(&text, "%.*s -j%u --jobserver-auth=%d,%d%s%s", (int)(variables - flags), flags, jobs, ends[0], ends[1], variables[0] == '-' ? " " : "", variables) < 0) abort();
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
  /* The tokens decide, whatever this number is. Linux's makefile takes -j without one for no limit, and then drops the jobserver. */
  add_flags(jobserver->local, limit > 0 ? limit : processors > 1 ? processors : 2);
}

void jobserver_adjust(struct jobserver *jobserver, unsigned jobs) {
  char token;
  while (jobserver->tokens + 1 < jobs && write(jobserver->cluster[1], "+", 1) == 1) jobserver->tokens++;
  while (jobserver->tokens > 0 && jobserver->tokens + 1 > jobs && read(jobserver->taker, &token, 1) == 1) jobserver->tokens--;
}

static void remove_flags(const char *name) {
  const char *flags = getenv(name);
  if (flags == NULL) return;
  char *kept = must(calloc(1, strlen(flags) + 1)), *to = kept;
  const char *variables = strstr(flags, " -- ");
  for (const char *at = flags; *at != '\0';) {
    const char *word = *at == ' ' ? at + 1 : at == flags ? at : "";
    const bool is_option = variables == NULL || at < variables;
    if (is_option && (strncmp(word, "-j", 2) == 0 || strncmp(word, "--jobserver-auth=", 17) == 0)) at = word + strcspn(word, " ");
    else *to++ = *at++;
  }
  setenv(name, kept, 1);
}

void jobserver_hide(void) {
  remove_flags("MAKEFLAGS");
  remove_flags("MFLAGS");
}

void jobserver_offer_to_cargo(const struct build_setup *setup) {
  char flags[64];
  snprintf(flags, sizeof flags, "-j --jobserver-auth=%d,%d", setup->jobserver[0], setup->jobserver[1]);
  if (setup->jobserver[0] >= 0) setenv("CARGO_MAKEFLAGS", flags, 0);
}
