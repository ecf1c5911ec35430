/* Finds what has changed since the finished tasks of a list ran, and records what the next tasks run with. */
#ifndef PROVISION_LIST_STALE_H
#define PROVISION_LIST_STALE_H

#include "dispatch.h"

/*
 * Sets `dispatch->changes` and prints them. Returns false if the list must not run. Otherwise, and unless this is a dry run, it adds the
 * current options and programs to the journal, and prepares the watch and the appenders.
 */
bool stale_check(struct dispatch *dispatch, bool is_dry_run);

/* Stops the running list, because the file with this name in the journal has changed. */
void stale_stop(struct dispatch *dispatch, const char *name);

#endif
