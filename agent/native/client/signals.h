/* Catches the signals that mexec receives while a command runs remotely, so that it can forward them. */
#ifndef PROVISION_SIGNALS_H
#define PROVISION_SIGNALS_H

#include <poll.h>
#include <stdint.h>

/* Return the ignored and the blocked signals as bit masks (bit n-1 for signal n). */
uint64_t signals_ignored(void);
uint64_t signals_blocked(void);

/* Installs handlers that record each signal until signals_next returns it. */
void signals_catch(void);
/* Restores the original dispositions before exec. `ignored` is the result of signals_ignored at startup. */
void signals_put_back(uint64_t ignored);

/* Like poll(2), but returns 0 or less if a signal arrives, and does not wait if one is pending. `timeout` is in ms, or -1. */
int signals_poll(struct pollfd *files, nfds_t count, int timeout);
/* Returns the next recorded signal, or 0. */
int signals_next(void);
/* Applies the default action of the recorded signals to mexec itself. */
void signals_suffer(void);

/* Terminates this process with the signal that killed the command. */
_Noreturn void signals_die_by(int number);

#endif
