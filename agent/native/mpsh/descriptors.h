/* Examines the descriptors that make has passed to a line. */
#ifndef PROVISION_DESCRIPTORS_H
#define PROVISION_DESCRIPTORS_H

#include <stdbool.h>
#include <stddef.h>

#include "../mpmake/build-state.h"

/* Returns true if make reads this process's standard output through a pipe, which identifies a call of $(shell). */
bool is_read_by_parent(void);

/* Returns true if make has passed a jobserver, which it does only for the lines that have a + or $(MAKE). */
bool has_jobserver(const struct build_setup *setup);

/* Writes the numbers of the descriptors that a job would lack, separated by spaces. Returns false if they do not fit. */
bool list_inherited(char *list, size_t size);

/* Returns true if another command of the build may write to the standard input. */
bool reads_pipeline(const struct build_state *build);

#endif
