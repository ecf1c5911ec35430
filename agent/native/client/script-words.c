/* Reads the words of a script, and expands what is known of them. */
#define _GNU_SOURCE
#include <ctype.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../common/words.h"
#include "script.h"

const char *script_after_brackets(const char *open) {
  const char close = *open == '(' ? ')' : *open == '[' ? ']' : '}';
  const char *at = open + 1;
  for (unsigned level = 1; *at != '\0' && level > 0; at++) level += (unsigned)((*at == *open) - (*at == close));
  return at;
}

static const char *read_backquotes(struct script_reader *reader) {
  struct buffer text = {0};
  for (reader->at++; *reader->at != '\0' && *reader->at != '`'; reader->at++) {
    if (reader->at[0] == '\\' && reader->at[1] != '\0' && strchr("`\\$", reader->at[1]) != NULL) reader->at++;
    buffer_add8(&text, (uint8_t)*reader->at);
  }
  reader->at += *reader->at != '\0';
  buffer_add8(&text, '\0');
  return script_read_subshell(&(struct script_reader){.script = reader->script, .at = script_keep(reader->script, text.data)}, true);
}

static const char *value_of(struct script *script, const char *name) {
  if (strcmp(name, "PWD") == 0) return script_directory(script);
  if (script->file != NULL && strcmp(name, "BASH_SOURCE") == 0) return script->file->path;
  /* Scripts save, test and print PATH, which uses none of its directories. */
  if (script->file != NULL && strcmp(name, "PATH") == 0) return UNKNOWN_TEXT;
  if (script->on_variable != NULL && name_length(name) > 0 && script_assigned(script, name) == NULL) script->on_variable(script, name);
  return script_variable(script, name);
}

/* Applies the operator of ${NAME...}, and reads the closing brace. */
static const char *read_operator(struct script_reader *reader, const char *name, const char *value, const char *end) {
  struct script *script = reader->script;
  const char *operator = reader->at + (*reader->at == ':');
  reader->at = end;
  if (*operator == '\0' || strchr("}%?-=+", *operator) == NULL) return NULL;
  if (strncmp(operator, "%/*}", 4) == 0 && value != NULL) return dirname(script_keep(script, strdup(value)));
  if (strchr("}%?", *operator) != NULL) return value;
  const bool is_set = value != NULL && value[0] != '\0' && (strcmp(value, UNKNOWN_TEXT) != 0 || *operator == '+');
  if (is_set != (*operator == '+')) return is_set ? value : "";
  /* The limit on the depth of commands does not cover ${A:-${A:-...}}. */
  if (end - operator > 1024) return NULL;
  reader->at = operator + 1;
  const char *other = script_read_word(reader, "}", false);
  reader->at += *reader->at != '\0';
  if (*operator == '=') script_assign(script, name, other);
  return other[0] == '\0' ? NULL : other;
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

static const char *read_parameter(struct script_reader *reader, struct buffer *word, bool *is_split) {
  struct script *script = reader->script;
  const bool has_braces = reader->at[1] == '{';
  const char *end = has_braces ? script_after_brackets(reader->at + 1) : NULL, *start = reader->at + 1 + has_braces;
  const bool is_special = *start != '\0' && (strchr("$?!#@*-", *start) != NULL || isdigit((unsigned char)*start));
  const char *name = script_keep(script, strndup(start, is_special ? 1 : name_length(start)));
  const char *value = value_of(script, name);
  reader->at = start + strlen(name);
  if (has_braces && *reader->at == '[') {
    *is_split |= reader->at[1] == '@';
    reader->at = script_after_brackets(reader->at);
  }
  if (has_braces) value = read_operator(reader, name, value, end);
  if (script->file == NULL) return value;
  if (is_listed("$ RANDOM BASHPID MEXEC_JOB", name)) drop_temporary_prefix(word);
  /* A script keeps private files there, unless they exist before it starts. */
  return value != NULL && is_temporary_variable(name) && !is_followed_by_existing(value, reader->at) ? NULL : value;
}

/* Appends the expansion that starts with the next $ or backquote. */
static void expand(struct script_reader *reader, struct buffer *word, bool is_split) {
  const char *value = NULL;
  if (reader->at[0] == '`') value = read_backquotes(reader);
  else if (reader->at[1] != '(') value = read_parameter(reader, word, &is_split);
  else if (reader->at[2] == '(') reader->at = script_after_brackets(reader->at + 1);
  else {
    reader->at += 2;
    value = script_read_subshell(reader, true);
  }
  for (const char *at = value != NULL ? value : UNKNOWN_TEXT; *at != '\0'; at++)
    buffer_add8(word, (uint8_t)(is_split && isspace((unsigned char)*at) ? FIELD_SEPARATOR[0] : *at));
}

char *script_read_word(struct script_reader *reader, const char *ends, bool is_document) {
  struct buffer word = {0};
  const char *home = reader->at[0] == '~' && name_length(reader->at + 1) == 0 ? script_variable(reader->script, "HOME") : NULL;
  if (home != NULL) {
    buffer_add(&word, home, strlen(home));
    reader->at++;
  }
  /* The quote $ stands for $'...', in which a backslash can escape the closing quote. */
  for (char quote = '\0', next; (next = *reader->at) != '\0' && (quote != '\0' || strchr(ends, next) == NULL);) {
    const bool is_literal = quote == '\'' || quote == '$';
    if (quote != '\0' && next == (is_literal ? '\'' : '"')) quote = '\0';
    else if (quote == '\0' && !is_document && (next == '\'' || next == '"')) quote = next;
    else if (quote == '\0' && !is_document && next == '$' && reader->at[1] == '\'') quote = *reader->at++;
    else if (!is_literal && (next == '$' || next == '`')) {
      expand(reader, &word, quote == '\0' && !is_document);
      continue;
    } else if (quote == '\'' || next != '\\' || reader->at[1] == '\0' || *++reader->at != '\n') buffer_add8(&word, (uint8_t)*reader->at);
    reader->at++;
  }
  buffer_add8(&word, '\0');
  return script_keep(reader->script, realloc(word.data, word.length));
}
