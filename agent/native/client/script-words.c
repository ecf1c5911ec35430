/* Reads the words of a script, and expands what is known of them. */
#define _GNU_SOURCE
#include <ctype.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../common/words.h"
#include "script-reader.h"

/* Returns the position after the bracket that closes the one at `open`, or the end of the text. */
static const char *after_brackets(const char *open) {
  const char close = *open == '(' ? ')' : '}';
  const char *at = open + 1;
  for (unsigned level = 1; *at != '\0' && level > 0; at++) level += (unsigned)((*at == *open) - (*at == close));
  return at;
}

static const char *read_backquotes(struct script_reader *reader, bool is_quoted) {
  struct buffer text = {0};
  for (reader->at++; *reader->at != '\0' && *reader->at != '`'; reader->at++) {
    if (reader->at[0] == '\\' && is_one_of(reader->at[1], is_quoted ? "`\\$\"" : "`\\$")) reader->at++;
    buffer_add8(&text, (uint8_t)*reader->at);
  }
  script_close(reader, '`');
  buffer_add8(&text, '\0');
  return script_read_subshell(&(struct script_reader){.script = reader->script, .at = script_keep(reader->script, text.data)}, '\0', true);
}

static const char *value_of(struct script *script, const char *name, bool has_default) {
  if (script->on_variable != NULL && name_length(name) > 0 && !isdigit((unsigned char)name[0])) script->on_variable(script, name, has_default);
  if (script->is_verbatim) return NULL;
  if (strcmp(name, "PWD") == 0) return script_directory(script);
  if (script->file != NULL && strcmp(name, "BASH_SOURCE") == 0) return script->file->path;
  /* Scripts save, test and print PATH, which uses none of its directories. */
  if (script->file != NULL && strcmp(name, "PATH") == 0) return UNKNOWN_TEXT;
  return script_variable(script, name);
}

/* Reads a part of ${...}, and the bracket that ends it. */
static const char *read_enclosed(struct script_reader *reader, const char *end, enum word_kind kind) {
  if (!script_descend(reader)) return "";
  const char *text = script_read_word(reader, end, kind);
  script_close(reader, *end);
  reader->script->depth--;
  return text;
}

/* Applies the operator of ${NAME...}, and reads the closing brace. `open` is the opening one. */
static const char *read_operator(struct script_reader *reader, const char *open, const char *name, const char *value, bool is_quoted) {
  struct script *script = reader->script;
  const char *operator = reader->at + (*reader->at == ':');
  const bool selects = is_one_of(*operator, "-=+");
  const bool is_set = value != NULL && value[0] != '\0' && (strcmp(value, UNKNOWN_TEXT) != 0 || *operator == '+');
  /* The shell does not expand a value that it does not select. */
  if (!script->is_verbatim && (*operator == '?' || (selects && is_set != (*operator == '+')))) {
    reader->at = after_brackets(open);
    return *operator == '?' || is_set ? value : "";
  }
  reader->at = operator + selects;
  const char *other = read_enclosed(reader, "}", is_quoted && is_one_of(*operator, "-=+?") ? WORD_QUOTED : WORD_PLAIN);
  if (script->is_verbatim) return NULL;
  if (strncmp(operator, "%/*}", 4) == 0 && value != NULL) return dirname(script_keep(script, strdup(value)));
  if (is_one_of(*operator, "}%")) return value;
  if (*operator == '=') script_assign(script, name, other);
  return selects && other[0] != '\0' ? other : NULL;
}

/* Returns whether the text after a directory names something that is there already. */
static bool is_followed_by_existing(const char *directory, const char *after) {
  char path[PATH_MAX];
  after += *after == '"';
  const int length = *after == '/' ? (int)strcspn(after + 1, "/\"' \t\n;&|()<>") : 0;
  return length > 0 && snprintf(path, sizeof path, "%s/%.*s", directory, length, after + 1) < PATH_MAX && access(path, F_OK) == 0;
}

/* Removes /tmp/NAME from the end of a word, because the ID of a process or job follows, with which a script names its private files. */
static void drop_temporary_prefix(struct buffer *word) {
  buffer_add8(word, '\0');
  word->length--;
  const char *text = (const char *)word->data, *start = strrchr(text, '=') != NULL ? strrchr(text, '=') + 1 : text;
  if (is_listed("/tmp/* /var/tmp/* /dev/shm/*", start)) word->length = (size_t)(start - text);
}

/* Reads ${...}. */
static const char *read_braces(struct script_reader *reader, const char *open, const char *name, bool is_quoted, bool *is_split) {
  const char *after_name = reader->at;
  const bool has_default = is_one_of(after_name[*after_name == ':'], "-=?+"), has_prefix = after_name > open + 1 + strlen(name);
  const char *value = value_of(reader->script, name, has_default);
  if (*after_name == '[') {
    *is_split |= *++reader->at == '@';
    read_enclosed(reader, "]", WORD_PLAIN);
  }
  value = read_operator(reader, open, name, value, is_quoted);
  if ((has_prefix && open[1] == '!') || (!has_default && is_one_of(*after_name, ":/^,[@")))
    script_note(reader->script->syntax.extension, "$%.*s", (int)(reader->at - open), open);
  return has_prefix ? NULL : value;
}

static const char *read_parameter(struct script_reader *reader, struct buffer *word, bool is_quoted, bool *is_split) {
  struct script *script = reader->script;
  const char *dollar = reader->at, *start = dollar + 1;
  const bool has_braces = *start == '{';
  if (*start == '[') script_note(script->syntax.ambiguity, "$[...]");
  /* ${#NAME} is the length of a variable, and ${!NAME} is the variable that it names. */
  if (has_braces) start += is_one_of(start[1], "#!") && name_length(start + 2) > 0 ? 2 : 1;
  const bool is_special = is_one_of(*start, "$?!#@*-") || isdigit((unsigned char)*start);
  const char *name = script_keep(script, strndup(start, is_special ? 1 : name_length(start)));
  reader->at = start + strlen(name);
  const char *value = has_braces ? read_braces(reader, dollar + 1, name, is_quoted, is_split) : value_of(script, name, false);
  if (script->is_verbatim) return script_keep(script, strndup(dollar, (size_t)(reader->at - dollar)));
  if (script->file == NULL) return value;
  if (is_listed("$ RANDOM BASHPID MEXEC_JOB", name)) drop_temporary_prefix(word);
  /* A script keeps private files there, unless they exist before it starts. */
  return value != NULL && is_temporary_variable(name) && !is_followed_by_existing(value, reader->at) ? NULL : value;
}

/* Reads $(...), $((...)) or backquotes. */
static const char *read_substitution(struct script_reader *reader, bool is_quoted) {
  if (*reader->at == '`') return read_backquotes(reader, is_quoted);
  reader->at++;
  if (script_read_arithmetic(reader)) return NULL;
  reader->at++;
  return script_read_subshell(reader, ')', true);
}

/* Appends the expansion that starts with the next $ or backquote. */
static void expand(struct script_reader *reader, struct buffer *word, bool is_quoted) {
  const bool is_verbatim = reader->script->is_verbatim, substitutes = reader->at[0] == '`' || reader->at[1] == '(';
  bool is_split = !is_quoted;
  const char *value = substitutes ? read_substitution(reader, is_quoted) : read_parameter(reader, word, is_quoted, &is_split);
  if (value == NULL) value = is_verbatim ? SUBSTITUTED_TEXT : UNKNOWN_TEXT;
  for (const char *at = value; *at != '\0'; at++)
    buffer_add8(word, (uint8_t)(is_split && !is_verbatim && isspace((unsigned char)*at) ? FIELD_SEPARATOR[0] : *at));
}

bool script_read_arithmetic(struct script_reader *reader) {
  struct script *script = reader->script;
  if (strncmp(reader->at, "((", 2) != 0) return false;
  const char *end = after_brackets(reader->at + 1);
  if (*end != ')') return false;
  if (!script_descend(reader)) return true;
  struct buffer discarded = {0};
  for (reader->at += 2; reader->at < end;) {
    const size_t length = name_length(reader->at);
    /* A variable needs no $ here. */
    if (length > 0) value_of(script, script_keep(script, strndup(reader->at, length)), false);
    if (length > 0) reader->at += length;
    else if (is_one_of(*reader->at, "$`")) expand(reader, &discarded, true);
    else script_note_arithmetic(&script->syntax, reader->at++);
  }
  free(discarded.data);
  script_close(reader, ')');
  script->depth--;
  return true;
}

static void expand_tilde(struct script_reader *reader, struct buffer *word) {
  if (reader->script->is_verbatim || reader->at[0] != '~' || name_length(reader->at + 1) > 0) return;
  const char *home = script_variable(reader->script, "HOME");
  if (home == NULL) return;
  buffer_add(word, home, strlen(home));
  reader->at++;
}

/* Returns the quote that starts at a position, or NUL. The quote $ stands for $'...', in which a backslash can escape the closing quote. */
static char opening_quote(const char *at, enum word_kind kind) {
  if (kind == WORD_DOCUMENT) return '\0';
  const bool is_single = kind != WORD_QUOTED && at[*at == '$'] == '\'';
  return is_single || *at == '"' ? *at : '\0';
}

char *script_read_word(struct script_reader *reader, const char *ends, enum word_kind kind) {
  struct script_syntax *syntax = &reader->script->syntax;
  struct script_braces braces = {0};
  struct buffer word = {0};
  char quote = '\0';
  expand_tilde(reader, &word);
  for (char next; (next = *reader->at) != '\0' && (quote != '\0' || strchr(ends, next) == NULL);) {
    const bool is_literal = quote == '\'' || quote == '$';
    if (quote != '\0' && next == (is_literal ? '\'' : '"')) {
      quote = '\0';
      reader->at++;
    } else if (quote == '\0' && (quote = opening_quote(reader->at, kind)) != '\0') {
      if (quote == '$') script_note(syntax->ambiguity, "$'...'");
      reader->at += quote == '$' ? 2 : 1;
    } else if (!is_literal && (next == '$' || next == '`')) {
      expand(reader, &word, quote != '\0' || kind == WORD_QUOTED || kind == WORD_DOCUMENT);
    } else if (next == '\\' && quote != '\'' && reader->at[1] != '\0') {
      if (reader->at[1] != '\n') buffer_add8(&word, (uint8_t)reader->at[1]);
      reader->at += 2;
    } else {
      syntax->ends_with_backslash |= next == '\\' && !is_literal;
      if (quote == '\0' && kind == WORD_ARGUMENT) script_note_braces(syntax, &braces, reader->at);
      buffer_add8(&word, (uint8_t)*reader->at++);
    }
  }
  syntax->seems_incomplete |= quote != '\0';
  buffer_add8(&word, '\0');
  return script_keep(reader->script, realloc(word.data, word.length));
}

const char *script_next_word(const char *text, char *word, size_t size) {
  struct script script = {.is_verbatim = true};
  struct script_reader reader = {.script = &script, .at = text + strspn(text, WORD_ENDS)};
  if (*reader.at == '\0') return NULL;
  snprintf(word, size, "%s", script_read_word(&reader, WORD_ENDS, WORD_PLAIN));
  script_reset(&script);
  return reader.at;
}
