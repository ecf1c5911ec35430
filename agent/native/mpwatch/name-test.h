/*
 * Tests whether a program has chosen a name at random, so that no other recipe can know it. Flags and modes do not show that: a lock
 * file, a copy and a temporary file are all created exclusively. The call therefore fails with EEXIST. mkstemp(3) and its equivalents
 * then try another name at once. Any other reaction stops the line, which the creation of a known name would have done too.
 */
#ifndef PROVISION_NAME_TEST_H
#define PROVISION_NAME_TEST_H

#include "watch.h"

/* Returns true if the process may create the path. Otherwise its call must fail. `stay` is the reason with which a failed test stops the line. */
bool name_test_offer(struct watch *watch, pid_t pid, const char *path, enum stay stay);

/* Notes each observed call after its examination. Returns true if the call must fail with EEXIST. */
bool name_test_rejects_call(struct watch *watch, pid_t pid);

/* Notes that a process has ended. */
void name_test_end(struct watch *watch, pid_t pid);

#endif
