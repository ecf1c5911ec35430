/* Goes through the words of a command and of the shell scripts among them, and finds those that are programs. */
#define _GNU_SOURCE
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "ties.h"

#define MAX_DEPTH 16

/* Looking up an argument in PATH can take several NFS requests, so only the first ones are tried as programs. */
#define MAX_GUESSES 64

/* This stands for the parts of a word that only the shell can expand. A path with it counts as a pattern. */
#define UNKNOWN_TEXT '*'

/* The state within one simple command. */
struct command {
  bool has_program;
  enum program_kind kind;
  bool wants_script, wants_directory;
};

void tie_native_options(struct ties *ties, const char *text) {
  const char *option = native_option_in(text);
  if (option == NULL) return;
  const char *start = strstr(text, option), *end = start + strlen(option);
  while (start > text && (isalpha((unsigned char)start[-1]) || start[-1] == '-')) start--;
  tie_stay(ties, "%.*s selects the CPU of this machine", (int)(end - start), start);
}

static size_t name_length(const char *text) {
  size_t length = 0;
  while (isalnum((unsigned char)text[length]) || text[length] == '_') length++;
  return length;
}

static void add_directory(struct ties *ties, const char *text) {
  char path[PATH_MAX];
  if (ties->directory_count < MAX_DIRECTORIES && tie_absolute(ties->directories[ties->directory_count - 1], text, path))
    ties->directories[ties->directory_count++] = must(strdup(path));
}

static void take_argument(struct ties *ties, const char *word) {
  tie_native_options(ties, word);
  if (strstr(word, "localhost") != NULL || strstr(word, "127.0.0.1") != NULL || strstr(word, "[::1]") != NULL)
    tie_stay(ties, "the command names the loopback address of this machine");
  if (strcmp(word, "-flto=jobserver") == 0) ties->uses_jobserver = true;
  tie_descriptor_number(ties, strrchr(word, '=') != NULL ? strrchr(word, '=') + 1 : word);
  tie_paths_inside(ties, word);
}

/* An argument of an unknown program can be a program or a whole command line, also after an equals sign as in CC=gcc. */
static void guess_programs(struct ties *ties, const char *word) {
  const char *equals = word + strcspn(word, "= ");
  const char *value = *equals == '=' ? equals + 1 : word;
  if (value[0] == '-' || ties->guesses++ >= MAX_GUESSES) return;
  const bool was_guess = ties->in_guess;
  ties->in_guess = true;
  if (strpbrk(value, " \n;|$") != NULL) tie_script(ties, value);
  else tie_program(ties, value);
  ties->in_guess = was_guess;
}

/* bash passes exported functions in the environment, and GNU parallel relies on that. */
static bool take_function(struct ties *ties, const char *name) {
  char variable[256];
  snprintf(variable, sizeof variable, "BASH_FUNC_%.200s%%%%", name);
  const char *body = tie_variable(ties, variable);
  if (body != NULL && ties->guesses++ < MAX_GUESSES) tie_script(ties, body);
  return body != NULL;
}

static void take_program(struct ties *ties, struct command *command, const char *word) {
  if (is_listed("! { } if then elif else fi while until do done esac exec command builtin eval", word)) return;
  const bool is_builtin = is_listed(": cd pushd for case echo printf test [ [[ read set export local trap exit return wait", word);
  command->has_program = true;
  command->wants_directory = is_listed("cd pushd", word);
  command->kind = is_builtin && ties->depth > 0 ? PROGRAM_PLAIN : take_function(ties, word) ? PROGRAM_OTHER : tie_program(ties, word);
  if (command->kind != PROGRAM_NONE) return;
  /* A script can create the program first, or get its name from a variable. */
  command->kind = PROGRAM_OTHER;
  ties->runs_other = true;
  if (ties->depth > 0 && word[0] != '/') tie_path(ties, word);
}

static void take_word(struct ties *ties, struct command *command, const char *word) {
  const bool is_assignment = name_length(word) > 0 && word[name_length(word)] == '=';
  const bool is_option = word[0] == '-';
  if (!command->has_program && !is_assignment) {
    take_program(ties, command, word);
    return;
  }
  if (command->wants_script && !is_option) {
    tie_script(ties, word);
    *command = (struct command){.has_program = true, .kind = PROGRAM_OTHER};
    return;
  }
  if (command->kind == PROGRAM_LAUNCHER && !is_option && !is_assignment) {
    const enum program_kind kind = tie_program(ties, word);
    if (kind != PROGRAM_NONE) {
      command->kind = kind;
      return;
    }
  }
  take_argument(ties, word);
  if (command->wants_directory && !is_option) add_directory(ties, word);
  command->wants_directory = command->kind != PROGRAM_PLAIN && is_listed("-C --chdir --directory", word);
  if (command->kind == PROGRAM_SHELL && is_option) command->wants_script |= word[1] != '-' && strchr(word, 'c') != NULL;
  else if (command->kind != PROGRAM_PLAIN) guess_programs(ties, word);
}

static void end_command(struct ties *ties, struct command *command) {
  /* A shell without -c reads its commands from a file or from standard input. */
  if (command->kind == PROGRAM_SHELL) ties->runs_other = true;
  *command = (struct command){0};
}

void tie_command(struct ties *ties, char **words) {
  struct command command = {0};
  for (; *words != NULL && ties->stay[0] == '\0'; words++) take_word(ties, &command, *words);
  end_command(ties, &command);
}

/* Returns the position of the bracket that closes the one at `open`, or of the end of the text. */
static const char *closing(const char *open) {
  const char close = *open == '(' ? ')' : '}';
  const char *at = open + 1;
  for (unsigned level = 1; *at != '\0'; at++)
    if (*at == *open) level++;
    else if (*at == close && --level == 0) break;
  return at;
}

static void take_part(struct ties *ties, const char *start, const char *end, void (*take)(struct ties *, const char *)) {
  char *part = must(strndup(start, (size_t)(end - start)));
  take(ties, part);
  free(part);
}

/* Appends the expansion that starts with the $ or backquote at `at`. Returns the position after it. */
static const char *expand(struct ties *ties, const char *at, struct buffer *word) {
  const char *value = NULL, *end;
  if (at[0] == '`' || at[1] == '(') {
    end = at[0] == '`' ? strchrnul(at + 1, '`') : closing(at + 1);
    const bool is_arithmetic = at[0] == '$' && at[2] == '(';
    if (!is_arithmetic) take_part(ties, at + (at[0] == '`' ? 1 : 2), end, tie_script);
    end += *end != '\0';
  } else {
    const bool has_braces = at[1] == '{';
    const char *start = at + 1 + has_braces;
    char name[128];
    snprintf(name, sizeof name, "%.*s", (int)name_length(start), start);
    value = tie_variable(ties, name);
    end = has_braces ? closing(at + 1) : start + name_length(start);
    /* The default in ${NAME:-/tmp} can be a path. */
    const char *operator = start + name_length(start) + (start[name_length(start)] == ':');
    if (has_braces && value == NULL && operator < end && (*operator == '-' || *operator == '=')) take_part(ties, operator + 1, end, take_argument);
    if (*end != '\0' && (has_braces || (end == start && strchr("$?!#@*-", *end) != NULL))) end++;
  }
  if (value != NULL) buffer_add(word, value, strlen(value));
  else buffer_add8(word, UNKNOWN_TEXT);
  return end;
}

/* Reads one word of a script without its quotes. Returns the position after it. */
static const char *read_word(struct ties *ties, const char *at, struct buffer *word) {
  const char *home = tie_variable(ties, "HOME");
  if (at[0] == '~' && name_length(at + 1) == 0 && home != NULL) {
    buffer_add(word, home, strlen(home));
    at++;
  }
  char quote = '\0';
  while (*at != '\0' && (quote != '\0' || strchr(" \t\n;&|()<>", *at) == NULL)) {
    if (*at == quote || (quote == '\0' && (*at == '\'' || *at == '"'))) {
      quote = quote == '\0' ? *at : '\0';
      at++;
    } else if (quote != '\'' && (*at == '$' || *at == '`')) at = expand(ties, at, word);
    else {
      if (quote != '\'' && at[0] == '\\' && at[1] != '\0' && *++at == '\n') at++;
      else buffer_add8(word, (uint8_t)*at++);
    }
  }
  buffer_add8(word, 0);
  return at;
}

void tie_script(struct ties *ties, const char *script) {
  if (ties->depth >= MAX_DEPTH) tie_stay(ties, "the command is nested too deeply to be examined");
  ties->depth++;
  struct command command = {0};
  struct buffer word = {0};
  bool is_redirection = false;
  for (const char *at = script; *at != '\0' && ties->stay[0] == '\0';) {
    if (*at == '<' || *at == '>') {
      is_redirection = true;
      at += 1 + (at[1] == '&' || at[1] == '|');
    } else if (strchr("\n;&|()", *at) != NULL) {
      end_command(ties, &command);
      is_redirection = false;
      at++;
    } else if (*at == ' ' || *at == '\t') at++;
    else {
      word.length = 0;
      at = read_word(ties, at, &word);
      const char *text = (const char *)buffer_bytes(&word);
      const bool is_redirected_number = (*at == '<' || *at == '>') && text[strspn(text, "0123456789")] == '\0';
      if (is_redirection) take_argument(ties, text);
      else if (!is_redirected_number) take_word(ties, &command, text);
      is_redirection = false;
    }
  }
  end_command(ties, &command);
  free(word.data);
  ties->depth--;
}
