#define _GNU_SOURCE
#include "recipe.h"

#include <ctype.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "../client/script.h"
#include "../common/words.h"
#include "../mpwatch/path-table.h"

/* A rule that has only these commands is first timed on make's machine, because most such lines end before a remote job could start. */
static const char utilities[] =
    ": [ basename break cat cd chmod cmp continue cp cut dirname echo exit expr export false for grep head install ln ls mkdir mv "
    "printf pwd read rm rmdir sed set shift sort tail test touch tr trap true umask uname unset wc";

/* The word after one of these is a command again. */
static const char opening[] = "env exec time nice eval";

bool matches_any(const char *text, const char *patterns) {
  char pattern[PATH_MAX];
  for (const char *at = patterns; at != NULL && (at = script_next_word(at, pattern, sizeof pattern)) != NULL;)
    if (fnmatch(pattern, text, 0) == 0) return true;
  return false;
}

bool is_object_file(const char *path) { return is_listed("*.o *.lo *.obj *.os *.gch *.pch", path); }

void command_file_of(const char *target, char *path) {
  const char *name = last_part(target);
  if (snprintf(path, PATH_MAX, "%.*s.%s.cmd", (int)(name - target), target, name) >= PATH_MAX) path[0] = '\0';
}

size_t stem_length(const char *name) {
  const char *suffix = strrchr(name, '.');
  return suffix == NULL || suffix == name ? strlen(name) : (size_t)(suffix - name);
}

static const char *behind(const char *at, const char *text) { return strncmp(at, text, strlen(text)) == 0 ? at + strlen(text) : NULL; }

/* Returns the end of a command that affects only the rest of its own line, or NULL. A trap on EXIT is not one, because it always runs. */
static const char *behind_preparation(const char *at) {
  static const char *const commands[] = {":", "set -e", "exec >/dev/null"}, *const signals[] = {"' HUP", "' INT", "' QUIT", "' TERM", "' PIPE"};
  const char *end = NULL, *action = behind(at, "trap '");
  for (size_t i = 0; end == NULL && i < sizeof commands / sizeof *commands; i++) end = behind(at, commands[i]);
  for (size_t i = 0; end == NULL && action != NULL && i < sizeof signals / sizeof *signals; i++) end = behind(action + strcspn(action, "'"), signals[i]);
  return end;
}

/* Linux's makefiles run six such lines (`set -e; trap '…' INT;`) for each object file, all on make's machine. */
static bool does_nothing(const char *script) {
  for (const char *at = script + strspn(script, " \t"); *at != '\0'; at += strspn(at, " \t")) {
    at = behind_preparation(at);
    if (at == NULL) return false;
    at += strspn(at, " \t");
    if (*at == ';') at++;
    else if (*at != '\0') return false;
  }
  return true;
}

struct reading {
  struct script script; /* comes first, because its callback converts the pointer */
  struct recipe recipe;
  const char *make;
  char stem[256]; /* of the target */
  char command_file[PATH_MAX];
  bool expects_command, is_utility, has_compile_option, has_branch;
  unsigned number, first_number; /* of the current command, and of the one in `recipe.command` */
  char previous[64]; /* the start of the word before the current one */
  char crate[256], out_directory[3800];
};

static void read_option_value(struct reading *reading, const char *word) {
  struct recipe *recipe = &reading->recipe;
  const char *option = reading->previous;
  if (strcmp(option, "-o") == 0 && !reading->is_utility && !is_listed("- /dev/*", word)) snprintf(recipe->output, sizeof recipe->output, "%s", word);
  if (strcmp(option, "--crate-name") == 0) snprintf(reading->crate, sizeof reading->crate, "%s", word);
  if (strcmp(option, "--out-dir") == 0) snprintf(reading->out_directory, sizeof reading->out_directory, "%s", word);
  recipe->is_incremental |= behind(word, strcmp(option, "-C") == 0 ? "incremental=" : "-Cincremental=") != NULL;
  snprintf(reading->previous, sizeof reading->previous, "%.63s", word);
}

/* A program that is named after the target, as a test is, differs between the lines of one rule. So do numbers. */
static void add_to_rule(struct reading *reading, const char *name) {
  if (stem_length(name) == strlen(reading->stem) && behind(name, reading->stem) != NULL) name += strlen(reading->stem);
  for (; *name != '\0'; name++)
    if (!isdigit((unsigned char)*name)) reading->recipe.rule = hash_bytes(reading->recipe.rule, name, 1);
}

static void read_appended_file(struct reading *reading, const char *word) {
  reading->recipe.appends_to_command_file |= strcmp(last_part(word), reading->command_file) == 0;
  if (reading->has_branch || reading->script.syntax.has_branch || strchr(word, '$') != NULL || is_listed("/dev/* /tmp/*", word)) return;
  const char *name = last_part(word), *rest = behind(name + (name[0] == '.' && reading->stem[0] != '.'), reading->stem);
  if (rest == NULL || isalnum((unsigned char)*rest)) snprintf(reading->recipe.log, sizeof reading->recipe.log, "%.255s", word);
}

static void read_word(struct reading *reading, const char *word) {
  struct recipe *recipe = &reading->recipe;
  const char *name = last_part(word);
  /* automake puts the source file after a command substitution that prints its directory. */
  for (const char *at; (at = strstr(name, SUBSTITUTED_TEXT)) != NULL && at[strlen(SUBSTITUTED_TEXT)] != '\0';) name = at + strlen(SUBSTITUTED_TEXT);
  const char *suffix = strrchr(name, '.');
  const bool is_make = strcmp(name, reading->make) == 0 || is_listed("make gmake mpmake $MAKE ${MAKE}", name);
  recipe->names_make |= is_make;
  reading->has_branch |= is_listed("test [ mktemp", word);
  recipe->uses_libtool |= is_listed("--mode=compile --mode=link", word);
  reading->has_compile_option |= !reading->is_utility && is_listed("-c -S -E --emit --emit=*", word);
  if (suffix != NULL && is_listed("c C cc cpp cxx c++ m mm s S f F f90 F90 f95 f03 f08 cu rs", suffix + 1))
    snprintf(recipe->source, sizeof recipe->source, "%.255s", name);
  /* An interpreter's name says little without its script. */
  if (is_listed("sh bash python* perl ruby node Rscript julia", last_part(reading->previous))) add_to_rule(reading, name);
  read_option_value(reading, word);
  if (native_option_in(word) != NULL) snprintf(recipe->native, sizeof recipe->native, "%.63s", word);
  if (!reading->expects_command || *word == '\0' || is_assignment(word) || is_listed(opening, word)) return;
  reading->expects_command = false;
  add_to_rule(reading, name);
  reading->is_utility = standard_kind(name) == PROGRAM_PLAIN;
  recipe->runs_make |= is_make;
  const bool is_first = recipe->command[0] == '\0' || reading->number < reading->first_number;
  if (!is_first || is_listed(utilities, name)) return;
  snprintf(recipe->command, sizeof recipe->command, "%.31s", name);
  reading->first_number = reading->number;
}

static void read_redirection(struct reading *reading, const struct redirection *redirection) {
  const uint8_t form[] = {(uint8_t)redirection->kind, redirection->appends};
  reading->recipe.rule = hash_bytes(reading->recipe.rule, (const char *)form, sizeof form);
  if (redirection->appends) read_appended_file(reading, redirection->text);
  read_word(reading, redirection->text);
}

static void read_command(struct script *script, const struct script_command *command) {
  struct reading *reading = (struct reading *)script;
  reading->recipe.rule = hash_bytes(reading->recipe.rule, command->separator, strlen(command->separator));
  reading->number = command->number;
  reading->is_utility = false;
  reading->previous[0] = '\0';
  for (char **each = command->words; *each != NULL; each++) {
    reading->expects_command |= each == command->words + command->assignments;
    read_word(reading, *each);
  }
  reading->expects_command = false;
  for (const struct redirection *each = command->redirections; each != NULL; each = each->next) read_redirection(reading, each);
}

/* Returns the script if the command is a POSIX shell with the option -c, or NULL. */
static const char *script_of(char **arguments) {
  size_t count = 0;
  while (arguments[count] != NULL) count++;
  if (count < 3 || standard_kind(last_part(arguments[0])) != PROGRAM_SHELL) return NULL;
  const char *flags = arguments[count - 2];
  return flags[0] == '-' && flags[1] != '-' && strchr(flags, 'c') != NULL ? arguments[count - 1] : NULL;
}

struct recipe recipe_read(char **arguments, const char *make, const char *target) {
  struct reading reading = {.script = {.on_command = read_command, .is_verbatim = true}, .recipe.rule = HASH_START, .make = make};
  snprintf(reading.stem, sizeof reading.stem, "%.*s", (int)stem_length(last_part(target)), last_part(target));
  command_file_of(last_part(target), reading.command_file);
  add_to_rule(&reading, last_part(target));
  const char *script = script_of(arguments);
  if (script != NULL) script_read(&reading.script, script);
  else read_command(&reading.script, &(struct script_command){.words = arguments});
  script_reset(&reading.script);
  if (reading.crate[0] != '\0' && reading.out_directory[0] != '\0') snprintf(reading.recipe.output, sizeof reading.recipe.output, "%s/%s", reading.out_directory, reading.crate);
  reading.recipe.compiles = reading.has_compile_option && reading.recipe.source[0] != '\0';
  reading.recipe.is_crate = reading.crate[0] != '\0';
  if (reading.recipe.compiles) add_to_rule(&reading, "-c");
  reading.recipe.is_idle = script != NULL && arguments[2] == script && strcmp(arguments[0], "/bin/sh") == 0 && is_listed("-c -ec", arguments[1]) && does_nothing(script);
  return reading.recipe;
}
