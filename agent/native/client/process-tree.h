/* Finds and signals the processes of a job at home. They are the descendants of this process, which must be a subreaper. */
#ifndef PROVISION_PROCESS_TREE_H
#define PROVISION_PROCESS_TREE_H

#include <sys/types.h>

#include "../common/leftovers.h"

/* Leaves the present children out of the job. A shell that replaces itself with mexec passes on its own, such as the tee of `> >(tee log)`. */
void process_tree_exclude_children(void);
/* Leaves one more child out of the job. */
void process_tree_exclude(pid_t child);

/* Signals the job's processes but those in `skipped_group`, which may be 0. A request to end also continues the paused ones. Returns
 * true if the signal has reached any. */
bool process_tree_signal(int number, pid_t skipped_group);
/* Pauses the job's processes in other sessions, for which the kernel discards SIGTSTP. */
void process_tree_pause_daemons(void);
bool process_tree_has(pid_t pid);
/* Returns what is left of a job whose command was in `session`. */
enum remaining process_tree_remaining(pid_t session);

#endif
