/* Finds the local lines that only wait, perhaps for a lock or a file of a line that has no slot yet. */
#ifndef PROVISION_ACTIVITY_H
#define PROVISION_ACTIVITY_H

#include "mpmake.h"

/* Sets `is_active` of each local line: one of its threads uses a CPU or a disk at this moment, or a server may be working for it. */
void activity_sample(struct driver *driver);

#endif
