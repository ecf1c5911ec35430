#define _GNU_SOURCE
#include "job-cpus.h"

#include <sched.h>
#include <stdbool.h>
#include <stdlib.h>

enum { CPUS_MOST = 8192 };

static cpu_set_t cpus[CPUS_MOST / CPU_SETSIZE];
static bool is_confined;

void job_cpus_begin(const char *list) {
  is_confined = list != NULL;
  while (list != NULL) {
    char *end;
    const unsigned long first = strtoul(list, &end, 10);
    const unsigned long last = *end == '-' ? strtoul(end + 1, &end, 10) : first;
    for (unsigned long cpu = first; cpu <= last && cpu < CPUS_MOST; cpu++) CPU_SET_S(cpu, sizeof cpus, cpus);
    list = *end == ',' ? end + 1 : NULL;
  }
}

/* The call fails only if none of these CPUs is left, and the job then runs on those that it has inherited. */
void job_cpus_take(void) {
  if (is_confined) sched_setaffinity(0, sizeof cpus, cpus);
}
