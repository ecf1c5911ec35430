/* The system calls that mpwatch observes. */
#ifndef PROVISION_CALLS_H
#define PROVISION_CALLS_H

#include "watch.h"

/* Makes the kernel stop this process and its descendants at each of these calls. Returns false if it cannot. */
bool calls_trap(const struct watch *watch);

/* Examines the call at which a process has stopped. */
void calls_examine(struct watch *watch, pid_t pid);

/* Examines the arguments of a program that a process has just started. */
void calls_examine_program(struct watch *watch, pid_t pid);

#endif
