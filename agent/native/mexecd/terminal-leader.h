/*
 * When the leader of a session with a terminal exits, the kernel sends SIGHUP to the foreground process group. That would end the background
 * work of a script without a word, so another process than the command leads the session of a job with a terminal.
 */
#ifndef PROVISION_TERMINAL_LEADER_H
#define PROVISION_TERMINAL_LEADER_H

#include <stdbool.h>

/* Returns true in a new foreground process, and false with errno set on failure. The caller stays as the leader, and ends as that process does. */
bool terminal_leader_fork(void);

#endif
