/* Control groups of jobs: one each, kept for the next job, so that a short command does not pay for making one. */
#ifndef PROVISION_GROUPS_H
#define PROVISION_GROUPS_H

#include "wire.h"

struct group {
  int directory; /* O_PATH, for clone3 */
  int kill; /* cgroup.kill; -1 before Linux 5.14 */
  int events;
  char name[24];
  uint64_t processor_before; /* µs used by the jobs before */
  uint64_t shared_before;    /* bytes that they left in tmpfs and the like */
  bool killed;
  struct group *next;
};

/*
 * Makes the directory of all groups, below our own, once no process of a mexecd that is gone is left. Returns its path or NULL, with `fault` saying why.
 */
const char *groups_begin(char *fault, size_t length);

/* NULL with errno set when the kernel refuses. */
struct group *group_take(void);
/* Moves a process into it. False with errno set. */
bool group_add_process(const struct group *group, int pid);
/* Every process in it dies now. */
void group_kill(struct group *group);
/* Gives it back after a job that used so many µs of processor: whatever is left in it is killed. */
void group_return(struct group *group, uint64_t processor);
/* Microseconds of processor and bytes of memory, without files on disks; memory is 0 where the kernel does not count it. */
void group_usage(const struct group *group, uint64_t *processor, uint64_t *memory);
/* Appends the path of its directory. */
void group_add_path(const struct group *group, struct buffer *buffer);

/* Kills all and removes all. */
void groups_end(void);

#endif
