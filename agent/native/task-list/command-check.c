#define _GNU_SOURCE
#include "command-check.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../client/script.h"
#include "../common/words.h"
#include "bash-features.h"

/* A larger file that a line reads with `.` is not examined. */
#define MAX_SOURCED_BYTES 65536

/* What the commands of a line do, apart from those in subshells. */
struct effects {
  bool works, changes_shell;
  bool may_work;        /* in a substitution or in a file that it reads */
  bool ends_with_test;  /* whose status is then the task's result */
  bool ends_with_setup; /* its last command serves only further commands, as in `mkdir out && cd out` */
  bool ends_with_work;  /* apart from messages and the like, which also end files of settings */
  unsigned directory_changes, sourced_files;
  char sourced[256];
  struct script_syntax syntax;
};

struct reading {
  struct script script; /* comes first, because its callback converts the pointer */
  struct effects effects;
};

/* Returns whether a command's output goes to a pipe or a file. */
static bool writes_output(const struct script_command *command) {
  for (const struct redirection *each = command->redirections; each != NULL; each = each->next)
    if (each->kind == REDIRECT_OUTPUT && strcmp(each->text, "/dev/null") != 0) return true;
  return command->is_read;
}

static bool only_changes_shell(char **words, bool writes) {
  if (words[0] == NULL) return !writes;
  const char *name = words[0], *first = words[1] != NULL ? words[1] : "";
  if (strcmp(name, "exec") == 0) return words[1] == NULL;
  if (writes) return false;
  if (is_listed("cd pushd popd export set unset wait readonly local shift setenv", name)) return true;
  char **last = words;
  while (last[1] != NULL) last++;
  /* Without an operand, these print their settings. */
  if (is_listed("alias unalias umask ulimit trap shopt setopt declare typeset let", name))
    return last > words && **last != '-' && strcmp(first, "-p") != 0;
  return is_listed("module ml conda mamba micromamba spack", name) &&
         is_listed("load unload purge swap switch use restore activate deactivate", first);
}

static bool is_incidental(const char *name, bool writes) {
  return is_listed("hash rehash true : return exit wait cd popd mkdir", name) || (is_listed("echo printf", name) && !writes);
}

static void add_effect(struct script *script, const struct script_command *command) {
  struct effects *effects = &((struct reading *)script)->effects;
  char **words = command->words + command->assignments;
  const char *name = words[0] != NULL ? words[0] : "", *first = words[0] != NULL ? words[1] : NULL;
  const bool writes = writes_output(command), substitutes = script->command_count > command->number;
  if (script->depth > 1 || command->in_function || (command->words[0] == NULL && !writes)) return;
  if (strcmp(command->separator, "||") == 0 && is_listed("exit true :", name) && !writes) return;
  effects->ends_with_test = is_listed("[ [[ test", name);
  effects->ends_with_setup = (is_listed("cd pushd", name) && effects->directory_changes++ == 0) || strcmp(name, "export") == 0;
  effects->ends_with_setup &= !writes;
  if (!effects->ends_with_test && !is_incidental(name, writes))
    effects->ends_with_work = !only_changes_shell(words, writes) && !is_listed(". source eval module ml", name);
  if (is_listed(". source", name) && first != NULL && !writes) {
    effects->sourced_files++;
    snprintf(effects->sourced, sizeof effects->sourced, "%s", first);
  } else if (strcmp(name, "eval") == 0 && substitutes && !writes && first != NULL && first[0] == '$' && words[2] == NULL) {
    effects->changes_shell = effects->may_work = true;
  } else if (only_changes_shell(words, writes)) {
    effects->changes_shell = true;
    effects->may_work |= words[0] == NULL && substitutes;
  } else if (!effects->ends_with_test) effects->works = true;
}

static struct effects effects_of(const char *text) {
  struct reading reading = {.script = {.on_command = add_effect, .is_verbatim = true}};
  struct effects *effects = &reading.effects;
  script_read(&reading.script, text);
  effects->syntax = reading.script.syntax;
  /* A line that is nested too deeply has not been read to its end. */
  effects->works |= effects->syntax.has_subshell || effects->ends_with_test || reading.script.is_stopped;
  effects->changes_shell |= effects->syntax.defines_function;
  script_reset(&reading.script);
  return *effects;
}

/* Returns NULL unless the name is that of a small regular file. */
static const char *read_sourced(const struct list_shell *shell, const char *name) {
  static char text[MAX_SOURCED_BYTES + 1];
  char path[PATH_MAX];
  struct stat status;
  if (snprintf(path, sizeof path, "%s/%s", name[0] == '/' ? "" : shell->directory, name) >= PATH_MAX) return NULL;
  if (stat(path, &status) != 0 || !S_ISREG(status.st_mode) || status.st_size > MAX_SOURCED_BYTES) return NULL;
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return NULL;
  const ssize_t length = read(file, text, MAX_SOURCED_BYTES);
  close(file);
  text[length > 0 ? length : 0] = '\0';
  return length < 0 ? NULL : text;
}

/* `. FILE` is a task if the file only does work, and has no effect if it only changes the shell. */
static void add_sourced(const struct list_shell *shell, struct effects *effects) {
  const char *text = effects->directory_changes == 0 ? read_sourced(shell, effects->sourced) : NULL;
  const struct effects file = text == NULL ? (struct effects){.may_work = true} : effects_of(text);
  effects->works = file.works && !file.changes_shell && file.sourced_files == 0;
  effects->ends_with_work = file.ends_with_work;
  effects->may_work |= file.works || file.may_work || file.sourced_files > 0 || effects->sourced_files > 1;
  effects->changes_shell = true;
}

static const char *syntax_error(const struct list_shell *shell, const char *line, const struct script_syntax *syntax) {
  /* The shell confirms the first incomplete line. The list is then invalid anyway, and a process for each further line would be slow. */
  static bool has_incomplete_line;
  if (syntax->ends_with_backslash) return "ends with a backslash; put each command on one line";
  if (syntax->ends_with_ampersand) return "ends with &; remove it, because mexec runs the lines in parallel itself";
  if (syntax->has_here_document) return "starts a here-document, but the next lines are other tasks; put the text in a file";
  if (!syntax->seems_incomplete || !(has_incomplete_line || shell_rejects(shell, line))) return NULL;
  has_incomplete_line = true;
  return "is not a complete command; put each loop, condition and quoted text on one line";
}

struct command_check command_check(const struct list_shell *shell, const char *line) {
  static char message[256];
  struct effects effects = effects_of(line);
  const char *feature = bash_feature_in(shell, line);
  if (!effects.works && effects.sourced_files > 0) add_sourced(shell, &effects);
  struct command_check check = {.error = syntax_error(shell, line, &effects.syntax), .needs_bash = feature != NULL};
  if (check.error != NULL) return check;
  if (effects.changes_shell && !effects.works && !effects.may_work) {
    check.error = "has no effect, because each line has its own shell; remove it, or join it to its command with &&";
  } else if (feature != NULL && !shell->is_bash_here) {
    snprintf(message, sizeof message, "contains %s, which needs bash; start the list with #!/bin/bash, or use --shell bash", feature);
    check.error = message;
  } else check.may_prepare = effects.works ? effects.ends_with_setup : effects.may_work;
  check.is_likely_task = effects.ends_with_work && !effects.ends_with_setup;
  return check;
}
