/* The parts of the reader that script.c, script-words.c and script-syntax.c share. */
#ifndef PROVISION_SCRIPT_READER_H
#define PROVISION_SCRIPT_READER_H

#include "script.h"

#define WORD_ENDS " \t\n;&|()<>"
/* Separates the fields of an unquoted expansion within a word. */
#define FIELD_SEPARATOR "\1"

struct script_reader {
  struct script *script;
  const char *at;
  const char *after_documents; /* the end of the here-documents that follow the current line, or NULL */
};

/* script.c */
/* Increases `depth`. Returns false, and stops the reading, if the text is nested too deeply for the stack. */
bool script_descend(struct script_reader *reader);
/* Skips the character that closes a construct. Without it, the text is incomplete. */
void script_close(struct script_reader *reader, char end);
/* Reads a subshell up to and including `end`. Returns its output if it is a substitution and that is known, and otherwise NULL. */
const char *script_read_subshell(struct script_reader *reader, char end, bool is_substitution);

/* script-words.c */
enum word_kind {
  WORD_ARGUMENT, /* bash expands its braces */
  WORD_PLAIN,
  WORD_QUOTED,   /* a default value within double quotes, where a single quote is an ordinary character */
  WORD_DOCUMENT, /* both quotes are ordinary characters */
};
/* Reads up to one of the characters in `ends`, and removes the quotes. */
char *script_read_word(struct script_reader *reader, const char *ends, enum word_kind kind);
/* Reads ((...)). Returns false, and reads nothing, if the parentheses are those of subshells. */
bool script_read_arithmetic(struct script_reader *reader);

/* script-syntax.c */
struct script_braces {
  const char *start;
  unsigned open;
  bool is_list;
};
/* These get each unquoted character of an argument, and each operator's character in arithmetic. */
void script_note_braces(struct script_syntax *syntax, struct script_braces *braces, const char *at);
void script_note_arithmetic(struct script_syntax *syntax, const char *at);

#endif
