/* Notes the syntax of bash that a POSIX shell rejects or misreads. */
#define _GNU_SOURCE
#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "../common/words.h"
#include "script-reader.h"

void script_note(char note[NOTE_BYTES], const char *format, ...) {
  if (note[0] != '\0') return;
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(note, NOTE_BYTES, format, arguments);
  va_end(arguments);
  /* The note is printed on a terminal. */
  for (char *at = note; *at != '\0'; at++)
    if (*at < ' ' || *at > '~') *at = '?';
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

void script_note_braces(struct script_syntax *syntax, struct script_braces *braces, const char *at) {
  if (*at == '{' && braces->open++ == 0) braces->start = at;
  if (braces->open == 0) return;
  braces->is_list |= *at == ',' || (*at == '{' && is_sequence(at));
  if (*at == '}' && --braces->open == 0 && braces->is_list)
    script_note(syntax->ambiguity, "%.*s", (int)(at + 1 - braces->start), braces->start);
}

void script_note_arithmetic(struct script_syntax *syntax, const char *at) {
  if (is_one_of(*at, "#,")) script_note(syntax->extension, "%c in arithmetic", *at);
  if (!is_one_of(*at, "*+-") || at[1] != at[0]) return;
  /* In a--b, the second sign belongs to the operand. */
  const bool is_binary = (name_length(at - 1) > 0 || is_one_of(at[-1], ")}")) && name_length(at + 2) > 0;
  if (*at == '*' || (!is_binary && !isdigit((unsigned char)at[2]))) script_note(syntax->extension, "%.2s in arithmetic", at);
}
