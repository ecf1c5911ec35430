/* Finds the lines of a list for which a shell would report a success without having done the work. */
#ifndef PROVISION_COMMAND_CHECK_H
#define PROVISION_COMMAND_CHECK_H

#include "shell.h"

struct command_check {
  const char *error; /* why the line is invalid, as the end of a sentence about it, or NULL; valid until the next check */
  bool may_prepare;  /* it may do work, or may be meant to set up the shell for later lines, as `x=$(program)` can */
  bool is_likely_task; /* its settings are followed by work, as in a job script that it reads with `.` */
  bool needs_bash;   /* it works with this machine's /bin/sh only because that is bash */
};

struct command_check command_check(const struct list_shell *shell, const char *line);

#endif
