#define _GNU_SOURCE
#include "shared-list.h"

#include <stdbool.h>
#include <string.h>

size_t shared_root_length(const char *list, const char *path) {
  size_t longest = 0;
  bool is_shared = false;
  for (const char *line = list, *end; *line != '\0'; line = *end == '\0' ? end : end + 1) {
    end = strchrnul(line, '\n');
    if (end - line < 2) continue;
    const size_t length = (size_t)(end - line) - 1;
    if (length < longest || strncmp(line + 1, path, length) != 0 || (length > 1 && path[length] != '/' && path[length] != '\0')) continue;
    longest = length;
    is_shared = line[0] == '+';
  }
  return is_shared ? longest : 0;
}
