/* Controls the user's terminal and prints mexec's own messages. */
#ifndef PROVISION_TERMINAL_H
#define PROVISION_TERMINAL_H

#include <stdbool.h>

#include "../common/wire.h"

/* Prints a line to standard error, prefixed with "mexec: ". */
void say(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Saves the modes of the terminal on standard input for terminal_restore. */
void terminal_remember(void);
/* Switches to raw mode, so that every key reaches the command uninterpreted. */
void terminal_make_raw(void);
void terminal_restore(void);
bool terminal_is_raw(void);
/* Returns whether mexec is in the terminal's foreground process group. */
bool terminal_is_ours(void);

/* Appends the window size: rows, columns, x pixels and y pixels, each as u16. */
void terminal_add_window(struct buffer *words);
/* Appends the window size and the terminal modes, in the format of the PROCESS frame (wire.h). */
void terminal_add(struct buffer *words);

#endif
