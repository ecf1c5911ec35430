/*
 * Examines each change of a file before it happens. A line may create files and overwrite them, because it can then be repeated with
 * the same result. It is stopped before any other change. Outside the shared directories, it may only have temporary files.
 * All paths are absolute.
 */
#ifndef PROVISION_CHANGES_H
#define PROVISION_CHANGES_H

#include "watch.h"

/* `flags` are those of open(2). */
void change_open(struct watch *watch, pid_t pid, const char *path, int flags);
/* A symbolic link or a special file is created. */
void change_create(struct watch *watch, const char *path);
void change_link(struct watch *watch, pid_t pid, const char *from, const char *to);
/* A process calls flock(2), which excludes only the processes of one machine if a server has the file on a disk of its own. */
void change_lock(struct watch *watch, const char *path);
void change_mkdir(struct watch *watch, pid_t pid, const char *path, mode_t mode);
void change_remove(struct watch *watch, const char *path);
/* `flags` are those of renameat2(2). */
void change_rename(struct watch *watch, const char *from, const char *to, unsigned flags);
/* The mode, owner or times of a file are set. */
void change_attributes(struct watch *watch, const char *path);

/* Removes the local files that the ended line has left. If it has left any, its result is not at home, so it is stopped. */
void changes_finish(struct watch *watch);

#endif
