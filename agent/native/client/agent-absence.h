/* Distinguishes an agent that is away, as during a restart of the head, from a machine that has none. */
#ifndef PROVISION_AGENT_ABSENCE_H
#define PROVISION_AGENT_ABSENCE_H

#include <stdbool.h>

/* Returns whether this machine has an agent, even if that is not running. */
bool is_agent_installed(void);

/* Waits briefly until an installed agent answers. */
void await_installed_agent(void);

/* Does the same only if the agent has just gone, so that a stopped one does not delay every command. Returns true if it is back. */
bool await_restarting_agent(void);

#endif
