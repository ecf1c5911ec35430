/* Sends the state of a shared file to make's machine before the line changes it, so that a discarded attempt can be undone. */
#ifndef PROVISION_SAVE_H
#define PROVISION_SAVE_H

#include "watch.h"

/* Saves a regular file or a symbolic link. Returns false if it is too large, or could not be restored. */
bool save_file(const struct watch *watch, const char *path);
/* Makes a file unreadable. Make's machine restores its mode if the attempt counts. */
void withhold_file(const struct watch *watch, const char *path);

#endif
