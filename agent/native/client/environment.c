#include "environment.h"

#include <string.h>

const char *variable_in(char **environment, const char *name) {
  const size_t length = strlen(name);
  for (char **each = environment; *each != NULL; each++)
    if (strncmp(*each, name, length) == 0 && (*each)[length] == '=') return *each + length + 1;
  return NULL;
}

bool is_exported_function(const char *entry, const char *name) {
  static const char prefix[] = "BASH_FUNC_";
  if (strncmp(entry, prefix, sizeof prefix - 1) != 0) return false;
  entry += sizeof prefix - 1;
  return name == NULL || (strncmp(entry, name, strlen(name)) == 0 && strncmp(entry + strlen(name), "%%=", 3) == 0);
}
