#include "node-limits.h"

#include <stdio.h>
#include <string.h>

uint64_t cgroup_number(const char *path, const char *key) {
  char line[128];
  FILE *lines = fopen(path, "re");
  if (lines == NULL) return 0;
  unsigned long long value = 0;
  const size_t length = strlen(key);
  while (fgets(line, sizeof line, lines) != NULL) {
    if (strncmp(line, key, length) != 0) continue;
    sscanf(line + length, "%llu", &value);
    break;
  }
  fclose(lines);
  return value;
}
