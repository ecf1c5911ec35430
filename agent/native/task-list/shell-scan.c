#define _GNU_SOURCE
#include "shell-scan.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "../common/words.h"

#define MAX_DEPTH 64

/* The state within one list of commands. */
struct level {
  struct simple_command command;
  int blocks;       /* the compound commands that are open */
  int function_end; /* the value of `blocks` at which the body of a function ends, or -1 */
  bool in_pattern;  /* of a case command */
  bool needs_more;  /* the last token was &&, || or | */
};

void scan_note(char note[64], const char *format, ...) {
  if (note[0] != '\0') return;
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(note, 64, format, arguments);
  va_end(arguments);
  /* The note is printed on a terminal. */
  for (char *at = note; *at != '\0'; at++)
    if (*at < ' ' || *at > '~') *at = '?';
}

bool scan_accept(struct scan *scan, const char *text) {
  if (*scan->at != *text || strncmp(scan->at, text, strlen(text)) != 0) return false;
  scan->at += strlen(text);
  return true;
}

bool scan_descend(struct scan *scan) {
  if (scan->depth == MAX_DEPTH) {
    scan->at += strlen(scan->at);
    return false;
  }
  scan->depth++;
  return true;
}

static bool accept_extension(struct scan *scan, const char *text) {
  if (!scan_accept(scan, text)) return false;
  scan_note(scan->extension, "%s", text);
  return true;
}

static void end_command(struct scan *scan, struct level *level) {
  struct simple_command *command = &level->command;
  command->is_nested = scan->depth > 1 || level->function_end >= 0;
  if (command->count > 0 || command->assigns || command->writes) scan->on_command(scan, command);
  *command = (struct simple_command){.words = command->words};
}

static void begin_function(struct scan *scan, struct level *level) {
  scan->defines_function = level->needs_more = true;
  if (level->function_end < 0) level->function_end = level->blocks;
  level->command.count = 0;
}

static void end_block(struct level *level) {
  if (level->blocks == level->function_end) level->function_end = -1;
}

/* Returns true if the word is reserved, and is not followed by arguments. */
static bool take_reserved(struct scan *scan, struct level *level, const char *word) {
  if (is_listed("if while until for select case {", word)) level->blocks++;
  if (is_listed("then elif else do fi done esac }", word) && level->blocks <= 0) scan->seems_incomplete = true;
  if (!is_listed("fi done esac }", word)) return is_listed("if while until { then elif else do !", word);
  level->blocks--;
  level->in_pattern = false;
  end_block(level);
  return true;
}

static void take_word(struct scan *scan, struct level *level) {
  struct simple_command *command = &level->command;
  char word[SCAN_WORD_BYTES];
  const char *start = scan->at, *after_name = start + name_length(start);
  const bool is_first = command->count == 0, appends = strncmp(after_name, "+=", 2) == 0;
  const bool is_assignment = is_first && !level->in_pattern && after_name > start && (*after_name == '=' || appends);
  const unsigned substitutions = scan->substitutions;
  scan_word(scan, word, !is_assignment && !level->in_pattern);
  command->substitutes |= scan->substitutions > substitutions;
  command->assigns |= is_assignment;
  if (is_assignment && appends) scan_note(scan->extension, "+=");
  if (is_assignment || (level->in_pattern && strcmp(word, "esac") != 0)) return;
  if (is_first && after_name > start && *after_name == '[' && strstr(word, "]=") != NULL) scan_note(scan->extension, "an array");
  if ((*scan->at == '<' || *scan->at == '>') && start + strspn(start, "0123456789") == scan->at) {
    if (scan->at - start > 1) scan_note(scan->ambiguity, "a descriptor above 9");
    return;
  }
  if (is_first && strlen(word) == (size_t)(scan->at - start) && take_reserved(scan, level, word)) return;
  if (command->count < SCAN_WORDS) strcpy(command->words[command->count++], word);
  if (command->count == 3 && strcmp(command->words[0], "case") == 0) {
    command->count = 0;
    level->in_pattern = true;
  } else if (command->count == 2 && strcmp(command->words[0], "function") == 0) {
    scan_note(scan->extension, "function");
    begin_function(scan, level);
  }
}

static void take_redirection(struct scan *scan, struct level *level) {
  char target[SCAN_WORD_BYTES];
  if (accept_extension(scan, "<(") || accept_extension(scan, ">(")) {
    scan_commands(scan, ')');
    return;
  }
  const bool is_output = *scan->at != '<';
  if (!accept_extension(scan, "<<<") && !accept_extension(scan, "&>")) scan->has_here_document |= strncmp(scan->at++, "<<", 2) == 0;
  const bool duplicates = scan_accept(scan, "&");
  if (!scan_accept(scan, ">")) scan_accept(scan, "|");
  scan->at += strspn(scan->at, " \t");
  scan_word(scan, target, true);
  const bool is_descriptor = duplicates && target[strspn(target, "0123456789-$")] == '\0';
  if (duplicates && !is_descriptor) scan_note(scan->extension, ">&FILE");
  level->command.writes |= is_output && !is_descriptor && strcmp(target, "/dev/null") != 0;
}

static void take_parenthesis(struct scan *scan, struct level *level) {
  const char *next = scan->at + 1 + strspn(scan->at + 1, " \t");
  if (*next == ')') {
    scan->at = next + 1;
    begin_function(scan, level);
    return;
  }
  if (scan_arithmetic(scan)) scan_note(scan->ambiguity, "((...))");
  else if (scan_accept(scan, "(")) scan_commands(scan, ')');
  scan->has_subshell |= scan->depth == 1 && level->function_end < 0;
  end_block(level);
}

static void take_operator(struct scan *scan, struct level *level) {
  const bool is_or = scan_accept(scan, "||"), is_pipe = !is_or && (accept_extension(scan, "|&") || scan_accept(scan, "|"));
  level->command.writes |= is_pipe;
  end_command(scan, level);
  level->command.follows_or = is_or;
  if (is_or || is_pipe || scan_accept(scan, "&&")) level->needs_more = true;
  else if (accept_extension(scan, ";;&") || accept_extension(scan, ";&") || scan_accept(scan, ";;")) level->in_pattern = true;
  else {
    scan->seems_incomplete |= *scan->at == ')';
    scan->ends_with_ampersand = *scan->at++ == '&' && scan->depth == 1;
  }
}

static void take_token(struct scan *scan, struct level *level) {
  const char first = *scan->at;
  level->needs_more = scan->ends_with_ampersand = false;
  if (level->in_pattern && strchr("(|)", first) != NULL) level->in_pattern = *scan->at++ != ')';
  else if (first == '<' || first == '>' || (first == '&' && scan->at[1] == '>')) take_redirection(scan, level);
  else if (first == '(') take_parenthesis(scan, level);
  else if (strchr("\n;&|)", first) != NULL) take_operator(scan, level);
  else take_word(scan, level);
}

void scan_commands(struct scan *scan, char end) {
  char words[SCAN_WORDS][SCAN_WORD_BYTES];
  struct level level = {.command.words = words, .function_end = -1};
  if (!scan_descend(scan)) return;
  while (*scan->at != '\0' && (*scan->at != end || level.in_pattern)) {
    if (*scan->at == ' ' || *scan->at == '\t') scan->at++;
    else if (*scan->at == '#') scan->at = strchrnul(scan->at, '\n');
    else take_token(scan, &level);
  }
  end_command(scan, &level);
  scan->seems_incomplete |= level.blocks != 0 || level.needs_more || *scan->at != end;
  scan->at += *scan->at != '\0';
  scan->depth--;
}

void scan_text(struct scan *scan, const char *text) {
  scan->at = text;
  scan_commands(scan, '\0');
}
