/* Recognizes the recipe lines that make runs without a shell (construct_command_argv_internal in job.c, make 4.3 and 4.4.1). mpmake must
 * do the same to get the same output: for `echo 'a\tb'`, /bin/echo and the shell's builtin print different bytes. */
#define _GNU_SOURCE
#include "plain.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

static const char special[] = "#;\"*?[]&|<>(){}$`^~!";

static const char *const of_the_shell[] = {
    ".", ":", "alias", "bg", "break", "case", "cd", "command", "continue", "eval", "exec", "exit", "export", "fc", "fg", "for", "getopts", "hash", "if",
    "jobs", "login", "logout", "read", "readonly", "return", "set", "shift", "test", "times", "trap", "type", "ulimit", "umask", "unalias", "unset", "wait", "while"};

static bool is_of_the_shell(const char *word) {
  for (size_t i = 0; i < sizeof of_the_shell / sizeof *of_the_shell; i++)
    if (strcmp(word, of_the_shell[i]) == 0) return true;
  return false;
}

static const char *behind_blanks(const char *at) { return at + strspn(at, " \t"); }

/* Copies one shell word to `to` without its quotes, and returns the end of the word. Returns NULL if only a shell can interpret the
 * word. If `assigns` is true, that includes any word with "=". */
static const char *take_word(const char *at, char **to, bool assigns) {
  for (; *at != '\0' && *at != ' ' && *at != '\t'; at++) {
    if (*at == '\'') {
      const char *end = strchr(at + 1, '\'');
      if (end == NULL) return NULL;
      *to = mempcpy(*to, at + 1, (size_t)(end - at - 1));
      at = end;
    } else if (*at == '\\') {
      if (at[1] == '\0') return NULL;
      *(*to)++ = *++at;
    } else if (strchr(special, *at) != NULL || (*at == '=' && assigns)) return NULL;
    else *(*to)++ = *at;
  }
  *(*to)++ = '\0';
  return at;
}

char **plain_words(const char *script) {
  if (strchr(script, '\n') != NULL) return NULL;
  const size_t length = strlen(script);
  /* The line has at most length / 2 + 1 words, because each word needs one character and a separator. */
  char **words = calloc(length / 2 + 2, sizeof *words), *to = malloc(length + 2);
  size_t count = 0;
  if (words == NULL || to == NULL) abort();
  char *const bytes = to;
  for (const char *at = behind_blanks(script); at != NULL && *at != '\0'; at = behind_blanks(at)) {
    words[count] = to;
    at = take_word(at, &to, count == 0);
    if (at == NULL || (count == 0 && is_of_the_shell(words[0]))) {
      count = 0;
      break;
    }
    count++;
  }
  if (count > 0) return words;
  free(bytes);
  free(words);
  return NULL;
}
