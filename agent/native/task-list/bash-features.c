#define _GNU_SOURCE
#include "bash-features.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "../common/words.h"
#include "shell-scan.h"

/* A task sets up its environment first, so only the start of its log is searched. */
#define SEARCHED_LOG_BYTES 65536

static const char bash_commands[] =
    "source [[ declare typeset let shopt pushd popd dirs mapfile readarray select coproc disown builtin compgen time function";
static const char bash_variables[] =
    "RANDOM SRANDOM SECONDS EPOCHSECONDS EPOCHREALTIME BASHPID BASH_SOURCE BASH_REMATCH PIPESTATUS FUNCNAME UID EUID HOSTNAME HOSTTYPE "
    "OSTYPE MACHTYPE";

/* Both shells have these commands, but only bash has these letters as options. */
static const struct {
  const char *command, *letters;
} bash_options[] = {{"read", "adeinNstu"}, {"printf", "v"}, {"wait", "nfp"}, {"export", "fn"}, {"type", "aptP"}, {"exec", "acl"}};

struct line {
  const struct list_shell *shell;
  const char *text;
  bool reads_commands; /* with . or eval */
};

/* Returns true if a name stands in the text as a word that `follower` comes after. */
static bool has_word(const char *text, const char *name, const char *follower) {
  for (const char *at = text; (at = strstr(at, name)) != NULL; at++) {
    const char *end = at + strlen(name);
    if (at > text && strchr(" \t;&|(", at[-1]) == NULL) continue;
    if (strncmp(end + strspn(end, " \t"), follower, strlen(follower)) == 0) return true;
  }
  return false;
}

static void check_variable(struct scan *scan, const char *name) {
  const struct line *line = scan->context;
  if (!is_listed(bash_variables, name) || shell_variable(line->shell, name) != NULL) return;
  const char *read = strstr(line->text, "read "), *first = strstr(line->text, name);
  const bool is_read = read != NULL && first > read && first < read + strcspn(read, ";&|$");
  if (!is_read && !has_word(line->text, name, "=") && !has_word(line->text, name, "in ")) scan_note(scan->ambiguity, "$%s", name);
}

static void check_arguments(struct scan *scan, const struct simple_command *command) {
  const char *name = command->words[0], *first = command->words[1];
  for (size_t i = 0; i < sizeof bash_options / sizeof *bash_options; i++) {
    if (strcmp(name, bash_options[i].command) != 0) continue;
    for (unsigned k = 1; k < command->count && command->words[k][0] == '-' && command->words[k][1] != '-'; k++)
      if (strpbrk(command->words[k], bash_options[i].letters) != NULL) scan_note(scan->extension, "%s %s", name, command->words[k]);
  }
  if (strcmp(name, "echo") == 0 && is_listed("-e -E -ne -en", first)) scan_note(scan->ambiguity, "echo %s", first);
  if (strcmp(name, "printf") == 0 && strstr(first, "%q") != NULL && strstr(first, "%%q") == NULL) scan_note(scan->extension, "printf %%q");
  if (strcmp(name, ".") == 0 && command->count > 2) scan_note(scan->ambiguity, "arguments after . FILE");
  const unsigned count = command->count - (strcmp(name, "[") == 0);
  if (is_listed("[ test", name) && count == 3 && strcmp(first, "-v") == 0) scan_note(scan->extension, "-v in a test");
  for (unsigned i = 2; i < count; i++) {
    const char *word = command->words[i];
    if (strcmp(name, "trap") == 0 && is_listed("ERR DEBUG RETURN SIG*", word)) scan_note(scan->extension, "trap with %s", word);
    if (strcmp(word, "==") == 0 && is_listed("[ test", name) && i + 1 < count && !is_listed("= !=", command->words[i - 1]))
      scan_note(scan->extension, "== in a test");
  }
}

static void check_command(struct scan *scan, const struct simple_command *command) {
  struct line *line = scan->context;
  if (command->count == 0) return;
  const char *name = command->words[0];
  const bool is_function = shell_has_function(line->shell, name);
  line->reads_commands |= is_listed(". eval", name);
  if (command->count > 1) check_arguments(scan, command);
  if (!is_function && !is_listed(bash_commands, name)) return;
  /* A file that the line has read can define the function again, as those of environment modules do. */
  if (is_function && (line->reads_commands || strcmp(name, "cd") == 0)) return;
  if (has_word(line->text, name, "()") || shell_has_program(line->shell, name)) return;
  scan_note(scan->extension, "%s%s", is_function ? "the exported function " : "", name);
}

static const struct scan *scan_line(struct line *line) {
  static struct scan scan;
  scan = (struct scan){.on_command = check_command, .on_variable = check_variable, .context = line};
  scan_text(&scan, line->text);
  scan.context = NULL;
  return &scan;
}

const char *bash_feature_in(const struct list_shell *shell, const char *text) {
  if (!shell->is_posix) return NULL;
  const struct scan *scan = scan_line(&(struct line){.shell = shell, .text = text});
  if (scan->extension[0] != '\0') return scan->extension;
  /* A user who has named the shell gets its meaning. */
  return scan->ambiguity[0] != '\0' && (!shell->is_named || shell->is_bash_here) ? scan->ambiguity : NULL;
}

const char *bash_command_missed(const struct list_shell *shell, const char *text, const char *log) {
  static char start[SEARCHED_LOG_BYTES + 1];
  struct line line = {.shell = shell, .text = text};
  if (!shell->is_posix) return NULL;
  scan_line(&line);
  if (!line.reads_commands && !shell_has_function(shell, NULL)) return NULL;
  const int file = open(log, O_RDONLY | O_CLOEXEC);
  const ssize_t length = read(file, start, SEARCHED_LOG_BYTES);
  close(file);
  start[length > 0 ? length : 0] = '\0';
  for (char *message = strtok(start, "\n"); message != NULL; message = strtok(NULL, "\n")) {
    char *end = strrchr(message, ':');
    if (end == NULL || (strcmp(end, ": not found") != 0 && strcmp(end, ": command not found") != 0)) continue;
    *end = '\0';
    const char *blank = strrchr(message, ' ');
    if (blank == NULL) continue;
    if (shell_has_function(shell, blank + 1) || (line.reads_commands && is_listed(bash_commands, blank + 1))) return blank + 1;
  }
  return NULL;
}
