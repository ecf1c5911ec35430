#define _GNU_SOURCE
#include "bash-features.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "../client/script.h"
#include "../common/words.h"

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
  struct script script; /* comes first, because its callbacks convert the pointer */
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

static void check_variable(struct script *script, const char *name, bool has_default) {
  const struct line *line = (struct line *)script;
  if (has_default || !is_listed(bash_variables, name) || shell_variable(line->shell, name) != NULL) return;
  const char *read = strstr(line->text, "read "), *first = strstr(line->text, name);
  const bool is_read = read != NULL && first > read && first < read + strcspn(read, ";&|$");
  if (!is_read && !has_word(line->text, name, "=") && !has_word(line->text, name, "in ")) script_note(script->syntax.ambiguity, "$%s", name);
}

static void check_arguments(struct script_syntax *syntax, char **words) {
  const char *name = words[0], *first = words[1];
  for (size_t i = 0; i < sizeof bash_options / sizeof *bash_options; i++) {
    if (strcmp(name, bash_options[i].command) != 0) continue;
    for (char **option = words + 1; *option != NULL && (*option)[0] == '-' && (*option)[1] != '-'; option++)
      if (strcspn(*option, bash_options[i].letters) < strcspn(*option, "$")) script_note(syntax->extension, "%s %s", name, *option);
  }
  if (strcmp(name, "echo") == 0 && is_listed("-e -E -ne -en", first)) script_note(syntax->ambiguity, "echo %s", first);
  if (strcmp(name, "printf") == 0 && strstr(first, "%q") != NULL && strstr(first, "%%q") == NULL) script_note(syntax->extension, "printf %%q");
  if (strcmp(name, ".") == 0 && words[2] != NULL) script_note(syntax->ambiguity, "arguments after . FILE");
  unsigned count = 0;
  while (words[count] != NULL) count++;
  if (strcmp(name, "[") == 0) count--;
  if (is_listed("[ test", name) && count == 3 && strcmp(first, "-v") == 0) script_note(syntax->extension, "-v in a test");
  for (unsigned i = 2; i < count; i++) {
    const char *word = words[i];
    if (strcmp(name, "trap") == 0 && is_listed("ERR DEBUG RETURN SIG*", word)) script_note(syntax->extension, "trap with %s", word);
    if (strcmp(word, "==") == 0 && is_listed("[ test", name) && i + 1 < count && !is_listed("= !=", words[i - 1]))
      script_note(syntax->extension, "== in a test");
  }
}

static void check_command(struct script *script, const struct script_command *command) {
  struct line *line = (struct line *)script;
  char **words = command->words + command->assignments;
  const char *name = words[0];
  if (name == NULL) return;
  const bool is_function = shell_has_function(line->shell, name);
  line->reads_commands |= is_listed(". eval", name);
  if (words[1] != NULL) check_arguments(&script->syntax, words);
  if (!is_function && !is_listed(bash_commands, name)) return;
  /* A file that the line has read can define the function again, as those of environment modules do. */
  if (is_function && (line->reads_commands || strcmp(name, "cd") == 0)) return;
  if (has_word(line->text, name, "()") || shell_has_program(line->shell, name)) return;
  script_note(script->syntax.extension, "%s%s", is_function ? "the exported function " : "", name);
}

static struct script_syntax read_line(struct line *line) {
  line->script = (struct script){.on_command = check_command, .on_variable = check_variable, .is_verbatim = true};
  script_read(&line->script, line->text);
  const struct script_syntax syntax = line->script.syntax;
  script_reset(&line->script);
  return syntax;
}

const char *bash_feature_in(const struct list_shell *shell, const char *text) {
  static struct script_syntax syntax;
  if (!shell->is_posix) return NULL;
  syntax = read_line(&(struct line){.shell = shell, .text = text});
  if (syntax.extension[0] != '\0') return syntax.extension;
  /* A user who has named the shell gets its meaning. */
  return syntax.ambiguity[0] != '\0' && (!shell->is_named || shell->is_bash_here) ? syntax.ambiguity : NULL;
}

const char *bash_command_missed(const struct list_shell *shell, const char *text, const char *log) {
  static char start[SEARCHED_LOG_BYTES + 1];
  struct line line = {.shell = shell, .text = text};
  if (!shell->is_posix) return NULL;
  read_line(&line);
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
