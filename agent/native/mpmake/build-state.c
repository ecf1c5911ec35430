#define _GNU_SOURCE
#include "build-state.h"

#include <stdlib.h>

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
