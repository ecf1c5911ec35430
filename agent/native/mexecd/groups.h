/* Each job has its own control group. Groups are reused, so that short commands do not pay the cost of creating one. */
#ifndef PROVISION_GROUPS_H
#define PROVISION_GROUPS_H

#include "../common/leftovers.h"
#include "../common/wire.h"

struct group {
  int directory; /* O_PATH descriptor of the cgroup, which clone3 needs */
  int kill; /* descriptor of cgroup.kill; -1 before Linux 5.14, which lacks that file */
  int events;
  char name[24];
  uint64_t processor_before; /* CPU time in µs that earlier jobs used in this group */
  uint64_t shared_before;    /* bytes that earlier jobs left in tmpfs and other shared memory */
  bool killed;
  struct group *next;
};

/* Creates the parent cgroup of all jobs, below mexecd's own cgroup. First kills any jobs that an earlier mexecd left behind. Returns the
 * cgroup's path, or NULL with the reason in `fault`. */
const char *groups_begin(char *fault, size_t length);

/* Returns an idle or new group, or NULL with errno set. */
struct group *group_take(void);
/* Moves a process into the group. Returns false with errno set on failure. */
bool group_add_process(const struct group *group, int pid);
/* Returns what is left of a job whose command has led this session. */
enum remaining group_remaining(const struct group *group, int session);
/* Sends a signal to every process in the group. */
void group_signal(const struct group *group, int number);
/* Kills every process in the group. */
void group_kill(struct group *group);
/* Releases the group and kills any remaining processes. `processor` is the job's CPU time in µs. */
void group_return(struct group *group, uint64_t processor);
/* Returns the CPU time of the group's present job in µs. */
uint64_t group_processor(const struct group *group);
/* Returns the CPU time in µs and the memory in bytes, without page cache. The memory is 0 if the kernel does not account for it. */
void group_usage(const struct group *group, uint64_t *processor, uint64_t *memory);

/* A limit is 0 if the node has none. */
struct limits_reached {
  bool memory, processes;
  unsigned long long memory_limit, process_limit;
};
/* Returns whether the kernel has killed a process of the group for its memory, or has refused it a process. */
struct limits_reached group_limits_reached(struct group *group);

/* Appends the path of the group's directory. */
void group_add_path(const struct group *group, struct buffer *buffer);

/* Returns true while a detached job that another job has submitted waits or runs here (agent/cluster/local/native.ts). */
bool groups_shelter_jobs(void);

/* Kills all jobs and removes all groups. */
void groups_end(void);

#endif
