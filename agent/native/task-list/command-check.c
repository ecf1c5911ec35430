#include "command-check.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>

/* The text outside quotes and before a comment. Quotes within command substitutions are not told apart from the outer ones. */
struct outline {
  unsigned words;
  bool ends_with_backslash, ends_with_ampersand, has_bash_redirection;
};

static bool is_blank(char character) { return character == ' ' || character == '\t'; }

static struct outline outline_of(const char *command) {
  struct outline outline = {0};
  char quote = '\0', previous = ' '; /* `previous` is NUL after a quoted character */
  for (const char *at = command; *at != '\0'; at++) {
    char plain = '\0';
    if (*at == '#' && previous != '\0' && strchr(" \t;&", previous) != NULL) break;
    if (*at == '\\' && quote != '\'') {
      outline.ends_with_backslash = *++at == '\0';
      if (outline.ends_with_backslash) break;
    } else if (quote != '\0') quote = *at == quote ? '\0' : quote;
    else if (*at == '\'' || *at == '"') quote = *at;
    else plain = *at;
    if (plain == '&' && at[1] == '>' && previous != '&') outline.has_bash_redirection = true;
    if (!is_blank(plain)) {
      outline.words += is_blank(previous);
      outline.ends_with_ampersand = plain == '&';
    }
    previous = plain;
  }
  return outline;
}

/* Such a line comes from a shell script, whose later lines depend on it. */
static bool affects_only_shell(const char *command, unsigned words) {
  static const char *const builtins[] = {"cd", "export", "set", "unset", "wait"};
  if (strpbrk(command, ";&|<>`(") != NULL) return false;
  size_t name = 0;
  while (isalnum((unsigned char)command[name]) || command[name] == '_') name++;
  if (command[name] == '=') return name > 0 && words == 1;
  for (size_t i = 0; i < sizeof builtins / sizeof *builtins; i++)
    if (strcspn(command, " \t") == strlen(builtins[i]) && strncmp(command, builtins[i], strlen(builtins[i])) == 0) return true;
  return false;
}

const char *command_error(const char *command) {
  const struct outline outline = outline_of(command);
  if (outline.ends_with_backslash) return "ends with a backslash; put each command on one line";
  if (outline.ends_with_ampersand) return "ends with &; remove it, because mexec runs the lines in parallel itself";
  if (outline.has_bash_redirection) return "contains &>, with which /bin/sh can start the command in the background; write >FILE 2>&1";
  if (affects_only_shell(command, outline.words)) return "has no effect, because each line has its own shell; remove it, or join it to its command with &&";
  return NULL;
}
