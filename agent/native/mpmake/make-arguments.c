#define _GNU_SOURCE
#include "make-arguments.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "../common/wire.h"

/* Short options of GNU make 4.4 that take an argument. The argument of -l is optional and must be a number. */
static const char with_argument[] = "CEfIloW";

static bool is_number(const char *text) {
  if (text == NULL || *text == '\0') return false;
  for (; *text != '\0'; text++)
    if (!isdigit((unsigned char)*text)) return false;
  return true;
}

static unsigned number(const char *text) {
  const unsigned long value = strtoul(text, NULL, 10);
  return value > 100000 ? 100000 : (unsigned)value;
}

static bool is_long(const char *word, const char *name) {
  const size_t length = strcspn(word, "=");
  return length >= 4 && strncmp(word, name, length) == 0 && length <= strlen(name);
}

/* Returns true if the option takes the next argument as its value. */
static bool read_long(struct make_arguments *found, const char *word) {
  static const char *const passive[] = {"--just-print", "--dry-run", "--recon", "--question", "--touch", "--version", "--help"};
  static const char *const with_value[] = {"--directory", "--eval", "--file", "--makefile", "--include-dir", "--old-file", "--assume-old", "--what-if", "--new-file", "--assume-new"};
  for (size_t i = 0; i < sizeof passive / sizeof *passive; i++)
    if (is_long(word, passive[i])) found->passive = true;
  if (is_long(word, "--silent") || is_long(word, "--quiet")) found->silent = true;
  for (size_t i = 0; i < sizeof with_value / sizeof *with_value; i++)
    if (is_long(word, with_value[i])) return strchr(word, '=') == NULL;
  return false;
}

/* Copies a group of short options, such as -kj4, but leaves out -j and its number. Returns true if the last option in the group takes
 * the next argument as its value. */
static bool read_short(struct make_arguments *found, const char *word, const char *next, char *copy, bool *takes_number) {
  char *to = copy;
  *to++ = '-';
  for (const char *c = word + 1; *c != '\0'; c++) {
    if (*c == 'j') {
      const size_t digits = strspn(c + 1, "0123456789");
      found->has_jobs = true;
      found->jobs = digits > 0 ? number(c + 1) : 0;
      if (digits == 0 && c[1] == '\0' && is_number(next)) *takes_number = true;
      c += digits;
      continue;
    }
    if (strchr("nqtvh", *c) != NULL) found->passive = true;
    if (*c == 's') found->silent = true;
    *to++ = *c;
    if (strchr(with_argument, *c) != NULL || *c == 'O') {
      strcpy(to, c + 1);
      if (c[1] != '\0' || *c == 'O') return false;
      return *c != 'l' || is_number(next);
    }
  }
  *to = '\0';
  return false;
}

struct make_arguments make_arguments_read(int argc, char **argv) {
  struct make_arguments found = {.words = calloc((size_t)argc + 2, sizeof(char *)), .count = 1};
  if (found.words == NULL) abort();
  for (int i = 1; i < argc; i++) {
    char *word = argv[i];
    const char *next = i + 1 < argc ? argv[i + 1] : NULL;
    bool takes_next = false, takes_number = false;
    if (strcmp(word, "--") == 0) {
      while (i < argc) found.words[found.count++] = argv[i++];
      break;
    }
    if (is_long(word, "--jobs") && strncmp(word, "--jo", 4) == 0) {
      const char *equals = strchr(word, '=');
      found.has_jobs = true;
      found.jobs = equals != NULL ? number(equals + 1) : is_number(next) ? number(argv[++i]) : 0;
      continue;
    }
    if (strncmp(word, "--", 2) == 0) takes_next = read_long(&found, word);
    else if (word[0] == '-' && word[1] != '\0') {
      char *copy = calloc(1, strlen(word) + 2);
      if (copy == NULL) abort();
      takes_next = read_short(&found, word, next, copy, &takes_number);
      word = copy;
      if (takes_number) found.jobs = number(argv[++i]);
      if (strcmp(copy, "-") == 0) continue;
    }
    found.words[found.count++] = word;
    if (takes_next && next != NULL) found.words[found.count++] = argv[++i];
  }
  return found;
}

unsigned make_flags_jobs(const char *flags) {
  if (flags == NULL || strstr(flags, "--jobserver-") != NULL) return 0;
  /* make lets the first word go without its dash. */
  char *copy = must(calloc(1, strlen(flags) + 2)), **words = must(calloc(strlen(flags) + 2, sizeof *words));
  int count = 1;
  strcpy(stpcpy(copy, flags[0] == '-' || flags[0] == ' ' || strcspn(flags, "=") < strcspn(flags, " ") ? "" : "-"), flags);
  for (char *word = strtok(copy, " "); word != NULL; word = strtok(NULL, " ")) words[count++] = word;
  return make_arguments_read(count, words).jobs;
}
