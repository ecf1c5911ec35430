/*
 * Examines each change of a file before it happens. A line may change only what no other recipe uses: its target, its compiler's outputs
 * (ownership.h) and its temporary files (name-test.h). It is stopped before any other change, so undo never affects another recipe.
 * All paths are absolute.
 */
#ifndef PROVISION_CHANGES_H
#define PROVISION_CHANGES_H

#include "watch.h"

/* `flags` are those of open(2). */
void change_open(struct watch *watch, pid_t pid, const char *path, int flags);
/* A temporary file is created in this directory, which may fail only on this node. */
void change_temporary_space(struct watch *watch, const char *directory);
/* A symbolic link or a special file is created. */
void change_create(struct watch *watch, const char *path);
void change_link(struct watch *watch, const char *from, const char *to);
/* A process locks a file, which shows that others use it. */
void change_lock(struct watch *watch, pid_t pid, const char *path);
/* Returns false if the path exists. The call must then fail, even if another recipe removes the path before it runs. */
bool change_mkdir(struct watch *watch, pid_t pid, const char *path);
void change_remove(struct watch *watch, const char *path);
/* `flags` are those of renameat2(2). */
void change_rename(struct watch *watch, const char *from, const char *to, unsigned flags);
/* The mode, owner or times of a file are set. */
void change_attributes(struct watch *watch, const char *path);

/* Stops a successful line if it has left a temporary file, which may be a result. Removes those that make's machine cannot reach. */
void changes_finish(struct watch *watch, bool has_succeeded);

#endif
