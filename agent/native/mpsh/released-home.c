/* The command of these jobs is: sh --mpmake-node TARGET NEWS FLAG... --mpmake-shell SHELL... -- SCRIPT */
#define _GNU_SOURCE
#include "released-home.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../common/wire.h"
#include "../common/words.h"
#include "plain.h"

#define FIRST_FLAG 4
/* The sender runs a line at home if it ends with this status. */
#define STATUS_NOT_FOUND 127

static bool is_installed(const char *program) {
  if (strchr(program, '/') != NULL) return access(program, X_OK) == 0;
  char file[PATH_MAX];
  for (const char *at = getenv("PATH"); at != NULL && *at != '\0'; at += strcspn(at, ":"), at += *at == ':') {
    snprintf(file, sizeof file, "%.*s/%s", (int)strcspn(at, ":"), at, program);
    if (access(file, X_OK) == 0) return true;
  }
  return false;
}

static bool has_programs(void) {
  char *programs = getenv("MPMAKE_PROGRAMS");
  for (const char *program = programs == NULL ? NULL : strtok(programs, "\n"); program != NULL; program = strtok(NULL, "\n"))
    if (!is_installed(program)) return false;
  unsetenv("MPMAKE_PROGRAMS");
  return true;
}

int released_line_main(int argc, char **argv) {
  int shell = FIRST_FLAG;
  while (shell < argc && strcmp(argv[shell], "--mpmake-shell") != 0) shell++;
  const int flag_count = shell++ - FIRST_FLAG, shell_count = argc - 2 - shell;
  if (shell_count < 1) return 2;
  if (!has_programs()) return STATUS_NOT_FOUND;
  const bool is_usual = shell_count == 1 && flag_count == 1 && strcmp(argv[shell], "/bin/sh") == 0 && is_listed("-c -ec", argv[FIRST_FLAG]);
  char **words = is_usual ? plain_words(argv[argc - 1]) : NULL;
  if (words == NULL) {
    words = must(calloc((size_t)argc, sizeof *words));
    memcpy(words, argv + shell, (size_t)shell_count * sizeof *words);
    memcpy(words + shell_count, argv + FIRST_FLAG, (size_t)flag_count * sizeof *words);
    words[shell_count + flag_count] = argv[argc - 1];
  }
  execvp(words[0], words);
  fprintf(stderr, "make: %s: %s\n", words[0], strerror(errno));
  return STATUS_NOT_FOUND;
}
