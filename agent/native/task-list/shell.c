#define _GNU_SOURCE
#include "shell.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../client/client.h"
#include "../client/environment.h"
#include "../common/words.h"

static const char shell_names[] = "sh ash dash bash* ksh* mksh zsh* yash csh tcsh fish";

/* Splits a command such as `/usr/bin/env -S bash -eu` into words. Returns the shell's word, or NULL if the command starts no shell. */
static const char *split_words(struct list_shell *shell, const char *text) {
  const char *program = NULL;
  size_t count = 0;
  char *copy = must(strndup(text, strcspn(text, "\r\n")));
  for (char *word = strtok(copy, " \t"); word != NULL && word[0] != '#'; word = strtok(NULL, " \t")) {
    if (program == NULL && count > 0 && strncmp(word, "-S", 2) == 0) word += 2;
    /* After - or --, the shell would take -c for the name of a script. */
    if (word[0] == '\0' || (program != NULL && is_listed("- --", word))) continue;
    if (program == NULL && strchr(word, '=') == NULL && word[0] != '-') {
      const bool is_env = count == 0 ? strcmp(last_part(word), "env") == 0 : strcmp(shell->words[count - 1], "-u") == 0;
      if (is_listed(shell_names, last_part(word))) program = word;
      else if (!is_env) return NULL;
    }
    if (count == MAX_SHELL_WORDS) usage_fault("mexec", "the list's shell has more than %d arguments", MAX_SHELL_WORDS - 1);
    shell->words[count++] = word;
  }
  shell->words[count] = NULL;
  return program;
}

void shell_choose(struct list_shell *shell, const char *option, const char *first_line) {
  char target[PATH_MAX];
  /* A first line that names another program, such as mexec itself, is a comment. */
  const char *program = split_words(shell, option != NULL ? option : strncmp(first_line, "#!", 2) == 0 ? first_line + 2 : "");
  if (program == NULL && option != NULL)
    usage_fault("mexec", "--shell: expected a shell and its options, such as bash or 'bash -e', got \"%s\"", option);
  shell->is_named = program != NULL;
  if (program == NULL) program = split_words(shell, "/bin/sh");
  shell->is_posix = is_listed("sh ash dash", last_part(program));
  shell->is_bash_here =
      is_listed("sh /bin/sh /usr/bin/sh", program) && realpath("/bin/sh", target) != NULL && strcmp(last_part(target), "bash") == 0;
}

char **shell_arguments(const struct list_shell *shell, const char *line, bool needs_bash, bool only_parses) {
  static char *arguments[MAX_SHELL_WORDS + 5];
  char **next = arguments;
  for (char *const *word = shell->words; *word != NULL; word++) {
    /* A node's /bin/sh can be dash, so such a line gets bash in the mode that it has here. */
    if (needs_bash && strcmp(last_part(*word), "sh") == 0) {
      *next++ = "/bin/bash";
      *next++ = "--posix";
      needs_bash = false;
    } else *next++ = *word;
  }
  if (only_parses) *next++ = "-n";
  *next++ = "-c";
  *next++ = (char *)line;
  *next = NULL;
  return arguments;
}

bool shell_rejects(const struct list_shell *shell, const char *line) {
  int status = 0;
  const pid_t child = fork();
  if (child == 0) {
    char **arguments = shell_arguments(shell, line, false, true);
    const int null = open("/dev/null", O_RDWR);
    for (int file = 0; file <= STDERR_FILENO; file++) dup2(null, file);
    environ = shell->environment;
    execvp(arguments[0], arguments);
    _exit(127);
  }
  if (child > 0) waitpid(child, &status, 0);
  return WEXITSTATUS(status) == 1 || WEXITSTATUS(status) == 2;
}

const char *shell_variable(const struct list_shell *shell, const char *name) { return variable_in(shell->environment, name); }

bool shell_has_function(const struct list_shell *shell, const char *name) {
  for (char **each = shell->environment; *each != NULL; each++)
    if (is_exported_function(*each, name)) return true;
  return false;
}

bool shell_has_program(const struct list_shell *shell, const char *name) {
  char path[PATH_MAX];
  const char *rest = shell_variable(shell, "PATH");
  for (rest = rest != NULL ? rest : "/usr/bin:/bin"; *rest != '\0'; rest += strspn(rest, ":")) {
    const int length = (int)strcspn(rest, ":");
    const char *base = rest[0] == '/' ? "" : shell->directory;
    if (snprintf(path, sizeof path, "%s/%.*s/%s", base, length, rest, name) < PATH_MAX && access(path, X_OK) == 0) return true;
    rest += length;
  }
  return false;
}
