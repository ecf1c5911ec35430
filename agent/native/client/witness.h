/* A signal to the process group reaches the command directly, and one to mexec alone must be passed on. The kernel does not tell the
 * two apart, so an idle child in the same group shows which signals the group has got. */
#ifndef PROVISION_WITNESS_H
#define PROVISION_WITNESS_H

#include <signal.h>
#include <stdbool.h>

/* The caller must have blocked all signals. `arguments` are the last ones of this process. */
void witness_start(char **arguments);
void witness_stop(void);

/* Returns true if the process group has got this signal too. Without a witness, it assumes that of the kernel's signals. */
bool witness_has_seen(const siginfo_t *signal);

#endif
