#ifndef PROVISION_BUILD_FILES_H
#define PROVISION_BUILD_FILES_H

#include "build-state.h"

/* Creates what the processes of a build need from mpmake, and sets the environment for make. Sets `listener` to the socket for requests.
 * Returns NULL if the machine does not permit this. */
struct build_state *build_files_create(int *listener);

#endif
