/* The compiler launcher. In a build of mpmake, it runs its arguments as a recipe line. Anywhere else, it executes them. */
#define _GNU_SOURCE
#include "mpcc.h"

#include <stdlib.h>
#include <string.h>

#include "../client/client.h"
#include "../common/words.h"
#include "../mpsh/descriptors.h"
#include "../mpsh/line.h"

int mpcc_main(int argc, char **argv) {
  char **words = argv + 1;
  if (argc > 1 && is_listed("-h --help", words[0])) return fputs(mpcc_help, stdout) == EOF || fflush(stdout) != 0;
  /* A build can name the launcher twice, in CC and in a setting of its own. */
  while (words[0] != NULL && strcmp(last_part(words[0]), LAUNCHER_NAME) == 0) words++;
  if (words[0] == NULL || words[0][0] == '-') usage_fault(LAUNCHER_NAME, "the first argument must be a command, as in: mpcc cc -c main.c");
  const char *value = getenv(BUILD_VARIABLE), *path;
  int holder = 0;
  struct line line = {.build = value == NULL ? NULL : build_open(value, &path, &holder), .make = LAUNCHER_NAME, .file = words[0], .arguments = words};
  if (line.build == NULL) return line_become(&line);
  build_leave(&line.build->setup);
  /* The command cannot take its input to a node. It needs no slot, because the writer may hold the last one until this command reads. */
  if (reads_pipeline(line.build)) return line_become(&line);
  const struct recipe recipe = recipe_read(words, "make", "");
  line.target = recipe.output;
  return line_run(&line, &recipe, holder);
}
