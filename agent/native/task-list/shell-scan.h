/* Splits shell text into simple commands without running it, and notes the syntax that only bash has. */
#ifndef PROVISION_SHELL_SCAN_H
#define PROVISION_SHELL_SCAN_H

#include <stdbool.h>
#include <stddef.h>

/* Further words and characters are dropped, because the checks concern short words at the start of a command. */
#define SCAN_WORDS 12
#define SCAN_WORD_BYTES 256

struct simple_command {
  char (*words)[SCAN_WORD_BYTES]; /* without quotes, assignments and redirections; $ stands for an expansion */
  unsigned count;
  bool assigns, substitutes;
  bool writes;     /* it redirects output to a file or a pipe */
  bool follows_or; /* it comes after || */
  bool is_nested;  /* it is in a substitution, a subshell or the body of a function */
};

struct scan {
  /* The caller sets these. `on_variable` gets the variables that are expanded without a default value. */
  void (*on_command)(struct scan *scan, const struct simple_command *command);
  void (*on_variable)(struct scan *scan, const char *name);
  void *context;

  char extension[64]; /* the first construct that fails in a POSIX shell */
  char ambiguity[64]; /* the first one that is valid there, but has another meaning than in bash */
  bool ends_with_backslash, ends_with_ampersand, has_here_document, has_subshell, defines_function;
  bool seems_incomplete;

  const char *at;
  unsigned depth, substitutions;
};

void scan_text(struct scan *scan, const char *text);

/* Stores a construct in `extension` or `ambiguity`, unless that has one already. */
void scan_note(char note[64], const char *format, ...) __attribute__((format(printf, 2, 3)));

/* The rest is shared by shell-scan.c and shell-words.c. Each function continues at `scan->at`. */

/* Reads commands up to and including the character `end`. */
void scan_commands(struct scan *scan, char end);
void scan_word(struct scan *scan, char word[SCAN_WORD_BYTES], bool expands_braces);
/* Reads ((...)). Returns false, and reads nothing, if the parentheses are those of subshells. */
bool scan_arithmetic(struct scan *scan);
/* Skips a text if it comes next. */
bool scan_accept(struct scan *scan, const char *text);
/* Increases `depth`. Returns false, and skips all further text, if it is too deep for the stack. */
bool scan_descend(struct scan *scan);

#endif
