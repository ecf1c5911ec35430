/* Accesses the system call at which a traced process has stopped. On failure, the functions return false and set errno. */
#ifndef PROVISION_REGISTERS_H
#define PROVISION_REGISTERS_H

#include <stdbool.h>
#include <sys/types.h>

/* Reads the first five arguments. */
bool read_arguments(pid_t pid, unsigned long long *arguments);

/* Makes the call return this error without running. */
bool fail_call(pid_t pid, int error);

#endif
