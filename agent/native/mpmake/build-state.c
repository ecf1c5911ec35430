#define _GNU_SOURCE
#include "build-state.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../common/wire.h"

void build_enter(const struct build_setup *setup, const char *path, int holder) {
  const char *libraries = getenv("LD_PRELOAD");
  char *text;
  if (asprintf(&text, "%s:%d", path, holder) < 0) abort();
  setenv(BUILD_VARIABLE, text, 1);
  free(text);
  if (asprintf(&text, "%s%s%s", libraries == NULL ? "" : libraries, libraries == NULL ? "" : ":", setup->library) < 0) abort();
  setenv("LD_PRELOAD", text, 1);
  free(text);
}

void build_leave(const struct build_setup *setup) {
  unsetenv(BUILD_VARIABLE);
  const char *libraries = getenv("LD_PRELOAD"), *own = libraries == NULL ? NULL : strstr(libraries, setup->library);
  if (own == NULL) return;
  char *text;
  if (asprintf(&text, "%.*s%s", (int)(own - libraries) - (own > libraries), libraries, own + strlen(setup->library)) < 0) abort();
  if (*text == '\0') unsetenv("LD_PRELOAD");
  else setenv("LD_PRELOAD", text, 1);
  free(text);
}

struct build_state *build_open(const char *value, const char **path, int *holder) {
  char *rest = must(strdup(value));
  struct stat status;
  *path = strsep(&rest, ":");
  *holder = rest == NULL ? 0 : atoi(rest);
  /* A shell can keep the variable after mpmake has exited, and another process can then have its PID. */
  const int file = stat(*path, &status) == 0 && status.st_size == sizeof(struct build_state) ? open(*path, O_RDWR | O_CLOEXEC) : -1;
  if (file < 0) return NULL;
  struct build_state *build = mmap(NULL, sizeof *build, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
  return build == MAP_FAILED ? NULL : build;
}
