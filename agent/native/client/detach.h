/* mexec --detach: a background process submits the job, and the caller's process exits as soon as the job is accepted. */
#ifndef PROVISION_DETACH_H
#define PROVISION_DETACH_H

#include <sys/types.h>

#include "client.h"

/* Returns in the background process. It keeps the caller's streams and process group until detach_return, so that errors and Ctrl-C
 * work as usual. It first waits briefly for an agent that is away. */
void detach_begin(char **arguments);
/* Prints the job's ID, leaves the caller's session and lets the caller's process exit. Later calls do nothing. */
void detach_return(void);
bool detach_has_begun(void);
bool detach_has_returned(void);
/* Returns true for the process of a detached job or list, which must outlive the job that has submitted it. It can be called in a signal handler. */
bool detach_is_background(pid_t pid);

/* Exits with a message if the job is detached and this machine has an agent, which could not be reached. Without its agent, the job
 * would start at once and leave no record. */
void detach_refuse_without_agent(void);

/* Returns `pattern` with the job's ID for %j, and a percent sign for %%. */
char *detach_expand(const char *pattern);

/* Gets the ID of a command's job and sets `options->output`. It creates the file, unless that may be one of the chosen nodes' own.
 * Returns false after it has printed an error. */
bool detach_prepare_command(struct run_options *options);
/* Creates the output file of a list. Returns false after it has printed an error. */
bool detach_prepare_list(void);

/* Calls detach_return, and makes the output file the standard output and error. Returns false with errno set on failure. */
bool detach_redirect(void);
/* Appends a line to the output file, if this machine has it. */
void detach_append(const char *line);

#endif
