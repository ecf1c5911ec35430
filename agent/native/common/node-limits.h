/* The limits for users on this node. templates/node/limits.hbs computes them at boot. */
#ifndef PROVISION_NODE_LIMITS_H
#define PROVISION_NODE_LIMITS_H

#include <stdint.h>

/* It holds three numbers: the users' memory and the agent's protected memory in bytes, and the processes of one job. */
#define NODE_LIMITS_FILE "/run/provision/limits"

/* Returns the number after `key` at the start of a line of a cgroup file, or 0 if the file or the key is missing. */
uint64_t cgroup_number(const char *path, const char *key);

#endif
