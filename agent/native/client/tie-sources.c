/* Finds the absolute paths that a script in another language than the shell's has in quotes. It knows only what most languages share. */
#define _GNU_SOURCE
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "ties.h"

/* These start the part of a string that is filled in when the script runs. */
static const char placeholders[] = "{$%#";

/* `long_quote` is the character of an open string in triple quotes, which can span lines. */
struct source {
  struct ties *ties;
  char long_quote;
  bool is_documentation;
};

static bool mentions(const char *text, const char *const *words) {
  while (*words != NULL && strcasestr(text, *words) == NULL) words++;
  return *words != NULL;
}

/* As in a shell script, a temporary file with a unique name is private to the job. */
static bool is_private_file(const char *line, const char *path) {
  static const char *const makers[] = {"$$", "getpid", "process.pid", "MEXEC_JOB", "TMPDIR", "mktemp", "mkstemp", "mkdtemp", "tempfile", "tempdir", "Temporary", NULL};
  return is_listed("/tmp/* /var/tmp /var/tmp/* /dev/shm /dev/shm/*", path) && mentions(line, makers);
}

/* As in a shell script, a sentence that goes to the user is a message. */
static bool is_message(const char *line, const char *text) {
  static const char *const printers[] = {"print", "puts", "die", "warn", "error", "exit", "log", "message", "help", NULL};
  char before[PATH_MAX];
  snprintf(before, sizeof before, "%.*s", (int)(text - line), line);
  return mentions(before, printers);
}

static void take_path(struct ties *ties, const char *line, const char *path) {
  const char *second = strchr(path + 1, '/');
  if (second == NULL || second == path + 1 || second[1] == '\0' || is_private_file(line, path)) return;
  if (tie_program(ties, path) == PROGRAM_NONE) tie_path(ties, path);
}

static void take_string(struct ties *ties, const char *line, const char *text, const char *end) {
  char path[PATH_MAX];
  /* Perl's open takes its mode in the same string. */
  text += strspn(text, "<>+| ");
  if (*text != '/') return;
  snprintf(path, sizeof path - 1, "%.*s", (int)(end - text), text);
  const bool has_blank = strchr(path, ' ') != NULL;
  if (has_blank && is_message(line, text)) return;
  char *unknown = strpbrk(path, placeholders);
  if (unknown != NULL) memcpy(unknown, UNKNOWN_TEXT, sizeof UNKNOWN_TEXT);
  path[strcspn(path, "<>|\\")] = '\0';
  take_path(ties, line, path);
  /* The string can also be a command with its arguments. */
  path[strcspn(path, " ")] = '\0';
  if (has_blank) take_path(ties, line, path);
}

/* Returns NULL if the line does not close the string, as after an apostrophe. */
static const char *closing_quote(const char *opening) {
  for (const char *at = opening + 1; *at != '\0'; at++) {
    if (*at == *opening) return at;
    if (*at == '\\' && at[1] != '\0') at++;
  }
  return NULL;
}

static bool is_comment(const char *text) {
  static const char *const starts[] = {"//", "/*", "* ", "-- ", "% ", "%%"};
  for (size_t i = 0; i < sizeof starts / sizeof *starts; i++)
    if (strncmp(text, starts[i], strlen(starts[i])) == 0) return true;
  return false;
}

static void take_line(struct source *source, const char *line) {
  line += strspn(line, " \t");
  if (source->long_quote == '\0' && is_comment(line)) return;
  for (const char *at = line; *at != '\0'; at++) {
    if (*at == '#' && source->long_quote == '\0' && (at == line || isspace((unsigned char)at[-1]))) return;
    if (strchr("\"'`", *at) == NULL) continue;
    const bool is_triple = at[1] == *at && at[2] == *at && (source->long_quote == '\0' || source->long_quote == *at);
    const char *end = is_triple || source->is_documentation ? NULL : closing_quote(at);
    if (is_triple) {
      source->is_documentation = source->long_quote == '\0' && at == line;
      source->long_quote = source->long_quote == '\0' ? *at : '\0';
      at += 2;
    } else if (end != NULL) {
      take_string(source->ties, line, at + 1, end);
      at = end;
    }
  }
}

static void read_source(struct ties *ties, FILE *file) {
  struct source source = {.ties = ties};
  char *line = NULL;
  size_t size = 0;
  /* Data can follow the script. */
  for (ssize_t length; !ties->script.is_stopped && (length = getline(&line, &size, file)) > 0;) {
    if (strlen(line) < (size_t)length || strncmp(line, "__END__", 7) == 0) break;
    take_line(&source, line);
  }
  free(line);
}

void tie_source_file(struct ties *ties, const char *path) {
  char resolved[PATH_MAX];
  if (realpath(path, resolved) == NULL || script_is_of_system(resolved) || !tie_is_first_visit(ties, resolved)) return;
  FILE *file = fopen(path, "re");
  if (file == NULL) return;
  const struct tie_context context = tie_enter_file(ties, path);
  const struct script_file script_file = {.path = path, .real_path = resolved, .caller = ties->script.file};
  ties->script.file = &script_file;
  read_source(ties, file);
  ties->script.file = script_file.caller;
  tie_leave_file(ties, context);
  (void)fclose(file);
}
