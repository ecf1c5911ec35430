/* Collects the files outside the shared directories on which a line depends, so that make's machine can compare them with its own. */
#ifndef PROVISION_USES_H
#define PROVISION_USES_H

#include "resolve.h"

/* Returns true if the line may use the path freely, because its result does not depend on it. */
bool is_ignored(const struct watch *watch, const char *path);
/* Returns true if the line may also change the path freely. */
bool is_disposable(const struct watch *watch, const char *path);
bool is_in_ccache(const char *path);
/* Returns true for a result or a manifest of ccache 4. */
bool is_ccache_entry(const char *path);

/* Notes that a process looks up an absolute path, or opens it for reading. */
void use_path(struct watch *watch, pid_t pid, const char *path, bool is_read);
/* Notes that the dynamic linker of a process opens a library. */
void use_library(struct watch *watch, pid_t pid, const char *path);
/* Notes that a process reads a path as a symbolic link. */
void use_link(struct watch *watch, pid_t pid, const char *path);
/* Notes that a process reads the names in a directory. */
void use_listing(struct watch *watch, const char *path);
/* Examines the path of the last `use_path`. */
void use_pending(struct watch *watch);

/* Reports a path that has already been resolved. */
void use_resolved(struct watch *watch, const char *path, const struct resolved *resolved);
/* Stops the line unless a path in /proc, /sys or /dev means the same on every machine. */
void use_virtual(struct watch *watch, pid_t pid, const char *path);

#endif
