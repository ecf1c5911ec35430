/* Finds the lines of a list for which a shell would report a success without having done the work. */
#ifndef PROVISION_COMMAND_CHECK_H
#define PROVISION_COMMAND_CHECK_H

/* Returns why a command is invalid, as the end of a sentence about its line, or NULL. The command must not start with a blank. */
const char *command_error(const char *command);

#endif
