/* Reads the words of shell text, with their quotes and expansions. */
#define _GNU_SOURCE
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../common/wire.h"
#include "../common/words.h"
#include "shell-scan.h"

struct word {
  char *text; /* NULL discards the characters */
  size_t length;
};

static void read_part(struct scan *scan, struct word *word, bool is_quoted);

static bool is_one_of(char character, const char *set) { return character != '\0' && strchr(set, character) != NULL; }

static void append(struct word *word, char character) {
  if (word->text != NULL && word->length < SCAN_WORD_BYTES - 1) word->text[word->length++] = character;
}

static void read_until(struct scan *scan, struct word *word, const char *end, bool is_quoted) {
  if (!scan_descend(scan)) return;
  while (*scan->at != '\0' && *scan->at != *end) read_part(scan, word, is_quoted);
  scan->seems_incomplete |= !scan_accept(scan, end);
  scan->depth--;
}

static void read_name(struct scan *scan, bool is_reported) {
  char name[64];
  const size_t length = name_length(scan->at);
  snprintf(name, sizeof name, "%.*s", (int)length, scan->at);
  scan->at += length;
  if (is_reported && length > 0 && scan->on_variable != NULL) scan->on_variable(scan, name);
}

/* Reads what follows ${. */
static void read_parameter(struct scan *scan, bool is_quoted) {
  const char *start = scan->at;
  const bool has_prefix = is_one_of(*start, "#!") && name_length(start + 1) > 0;
  scan->at += has_prefix || is_one_of(*start, "@*#?-$!");
  const char *operator = scan->at + name_length(scan->at);
  const bool has_default = is_one_of(operator[*operator == ':'], "-=?+");
  read_name(scan, !has_default);
  read_until(scan, &(struct word){0}, "}", is_quoted && has_default);
  if ((has_prefix && *start == '!') || (!has_default && is_one_of(*operator, ":/^,[@")))
    scan_note(scan->extension, "${%.*s", (int)(scan->at - start), start);
}

bool scan_arithmetic(struct scan *scan) {
  if (strncmp(scan->at, "((", 2) != 0) return false;
  const char *end = scan->at + 2;
  for (int level = 1; *end != '\0' && level > 0; end++) level += (*end == '(') - (*end == ')');
  if (*end != ')' || !scan_descend(scan)) return false;
  for (scan->at += 2; scan->at < end;) {
    const char *at = scan->at;
    /* In a--b, the second sign belongs to the operand. */
    const bool is_binary = (name_length(at - 1) > 0 || is_one_of(at[-1], ")}")) && name_length(at + 2) > 0;
    if (at[0] == at[1] && (*at == '*' || (is_one_of(*at, "+-") && !is_binary && !isdigit((unsigned char)at[2]))))
      scan_note(scan->extension, "%.2s in arithmetic", at);
    if (is_one_of(*at, "#,")) scan_note(scan->extension, "%c in arithmetic", *at);
    if (name_length(at) > 0) read_name(scan, true);
    else read_part(scan, &(struct word){0}, true);
  }
  scan_accept(scan, ")");
  scan->depth--;
  return true;
}

/* Reads up to a quote that has no backslash before it. Returns the text without the backslashes before the `escaped` characters. */
static char *read_escaped(struct scan *scan, const char *quote, const char *escaped) {
  struct buffer text = {0};
  for (; *scan->at != '\0' && *scan->at != *quote; scan->at++) {
    scan->at += *scan->at == '\\' && is_one_of(scan->at[1], escaped);
    buffer_add8(&text, (uint8_t)*scan->at);
  }
  buffer_add8(&text, '\0');
  scan->seems_incomplete |= !scan_accept(scan, quote);
  return (char *)text.data;
}

static void read_backquotes(struct scan *scan, bool is_quoted) {
  char *commands = read_escaped(scan, "`", is_quoted ? "`\\$\"" : "`\\$");
  const char *rest = scan->at;
  scan->at = commands;
  scan->substitutions++;
  scan_commands(scan, '\0');
  scan->at = rest;
  free(commands);
}

/* Reads what follows $. */
static void read_expansion(struct scan *scan, bool is_quoted) {
  if (scan_arithmetic(scan)) return;
  if (scan_accept(scan, "(")) {
    scan->substitutions++;
    scan_commands(scan, ')');
  } else if (scan_accept(scan, "{")) read_parameter(scan, is_quoted);
  else if (!is_quoted && scan_accept(scan, "'")) {
    scan_note(scan->ambiguity, "$'...'");
    free(read_escaped(scan, "'", "'\\"));
  } else if (*scan->at == '[') scan_note(scan->ambiguity, "$[...]");
  else if (is_one_of(*scan->at, "$#*-")) scan->at++;
  else read_name(scan, true);
}

/* Reads one character, or the quoted text or expansion that it starts. */
static void read_part(struct scan *scan, struct word *word, bool is_quoted) {
  const char first = *scan->at++;
  if (first == '\\') {
    if (*scan->at == '\0') scan->ends_with_backslash = true;
    else append(word, *scan->at++);
  } else if (first == '\'' && !is_quoted) {
    while (*scan->at != '\0' && *scan->at != '\'') append(word, *scan->at++);
    scan->seems_incomplete |= !scan_accept(scan, "'");
  } else if (first == '"') read_until(scan, word, "\"", true);
  else {
    append(word, first == '`' ? '$' : first);
    if (first == '`') read_backquotes(scan, is_quoted);
    if (first == '$') read_expansion(scan, is_quoted);
  }
}

/* Recognizes {1..3}, {1..9..2} and {a..e}. */
static bool is_sequence(const char *brace) {
  char start[64];
  int length = 0;
  snprintf(start, sizeof start, "%.63s", brace);
  sscanf(start, "{%*[-0-9]..%*[-0-9.]}%n", &length);
  if (length == 0) sscanf(start, "{%*1[a-zA-Z]..%*1[a-zA-Z]%*1[.}]%n", &length);
  return length > 0;
}

void scan_word(struct scan *scan, char text[SCAN_WORD_BYTES], bool expands_braces) {
  struct word word = {.text = text};
  const char *brace = NULL;
  unsigned level = 0;
  bool is_list = false;
  while (strchr(" \t\n;&|()<>", *scan->at) == NULL) {
    const char *at = scan->at;
    if (*at == '{' && expands_braces && level++ == 0) brace = at;
    is_list |= level > 0 && (*at == ',' || (*at == '{' && is_sequence(at)));
    if (*at == '}' && level > 0 && --level == 0 && is_list) scan_note(scan->ambiguity, "%.*s", (int)(at + 1 - brace), brace);
    read_part(scan, &word, false);
    if (*at == '=' && scan_accept(scan, "(")) {
      scan_note(scan->extension, "an array");
      read_until(scan, &word, ")", false);
    }
  }
  text[word.length] = '\0';
}
