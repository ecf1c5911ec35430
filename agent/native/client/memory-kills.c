/* Explains an out-of-memory kill of a command that runs on the user's own node. */
#define _GNU_SOURCE
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "run.h"
#include "terminal.h"
#include "../common/node-limits.h"

static char events[PATH_MAX];
static uint64_t kills_before;

void memory_kills_begin(void) {
  char group[PATH_MAX / 2] = "";
  FILE *file = access(NODE_LIMITS_FILE, F_OK) == 0 ? fopen("/proc/self/cgroup", "re") : NULL;
  if (file == NULL) return;
  const bool found = fscanf(file, "0::%2047[^\n]", group) == 1;
  fclose(file);
  /* Inside a job, mexecd gives the notice. */
  if (!found || strstr(group, "/mexec.") != NULL) return;
  snprintf(events, sizeof events, "/sys/fs/cgroup%s/memory.events", group);
  kills_before = cgroup_number(events, "oom_kill ");
}

const char *memory_kills_notice(void) {
  if (events[0] == '\0' || cgroup_number(events, "oom_kill ") == kills_before) return NULL;
  return "out of memory: the kernel killed one of your processes while this job ran";
}

void memory_kills_say(void) {
  char host[HOST_NAME_MAX + 1] = "?";
  const char *notice = memory_kills_notice();
  if (notice == NULL) return;
  gethostname(host, sizeof host - 1);
  say("%s: %s", host, notice);
}
