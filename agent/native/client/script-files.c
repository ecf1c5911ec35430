/* Finds and reads the shell scripts that a command runs. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../common/words.h"
#include "script.h"

/* This is the limit for all scripts of one command. */
#define MAX_SCRIPT_BYTES (1 << 20)

bool script_count_bytes(struct script *script, size_t bytes) {
  script->bytes += bytes;
  if (script->bytes <= MAX_SCRIPT_BYTES) return true;
  script->exceeded = "has more than 1 MiB of shell scripts, which is too much to be examined";
  script->is_stopped = true;
  return false;
}

static bool is_file(const char *path) {
  struct stat status;
  return stat(path, &status) == 0 && S_ISREG(status.st_mode);
}

bool script_first_line(const char *path, char line[FIRST_LINE_BYTES]) {
  const int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  const ssize_t length = file < 0 ? 0 : read(file, line, FIRST_LINE_BYTES - 1);
  if (file >= 0) close(file);
  line[length > 0 ? length : 0] = '\0';
  const size_t end = strcspn(line, "\n");
  const bool is_text = length > 0 && (line[end] == '\n' || end == (size_t)length);
  line[end] = '\0';
  return is_text;
}

bool script_is_for_shell(const char *first_line) {
  char line[FIRST_LINE_BYTES], *rest = line;
  /* A file without an interpreter is given to the shell. */
  if (strncmp(first_line, "#!", 2) != 0) return true;
  snprintf(line, sizeof line, "%s", first_line + 2);
  for (const char *word; (word = strsep(&rest, " \t")) != NULL;) {
    const enum program_kind kind = standard_kind(last_part(word));
    if (word[0] != '\0' && word[0] != '-' && strchr(word, '=') == NULL && kind != PROGRAM_LAUNCHER) return kind == PROGRAM_SHELL;
  }
  return false;
}

bool script_find(const struct script *script, const char *name, char path[PATH_MAX]) {
  char directory[PATH_MAX];
  for (unsigned i = script->scope.directory_count; i-- > 0;)
    if (script_resolve(script->scope.directories[i], name, path) && is_file(path)) return true;
  for (const char *rest = NULL; strchr(name, '/') == NULL && script_next_in_path(script, &rest, directory);)
    if (join_path(directory, name, path) && is_file(path)) return true;
  return false;
}

bool script_is_of_system(const char *path) {
  return is_of_distribution(path) || is_listed("/bin/* /sbin/* /etc/*", path) ||
         is_listed(".bashrc .bash_profile .bash_login .profile .zshrc .zprofile", last_part(path));
}

/* Returns the text up to a NUL byte, because an archive can follow a script. */
static const char *read_text(struct script *script, const char *path) {
  struct buffer text = {0};
  const int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (file < 0) return "";
  for (size_t length = CHUNK; length == CHUNK && script_count_bytes(script, 0); script->bytes += length) {
    buffer_reserve(&text, CHUNK);
    const ssize_t got = read(file, text.data + text.length, CHUNK);
    length = strnlen((char *)text.data + text.length, got > 0 ? (size_t)got : 0);
    text.length += length;
  }
  close(file);
  buffer_add8(&text, '\0');
  return script_keep(script, text.data);
}

static int compare_paths(const void *left, const void *right) { return strcmp(left, right); }

static bool is_new(struct script *script, const char *real_path, bool is_sourced) {
  for (const struct script_file *each = script->file; each != NULL; each = each->caller)
    if (strcmp(each->real_path, real_path) == 0) return false;
  return is_sourced || *(const char **)must(tsearch(real_path, &script->files_run, compare_paths)) == real_path;
}

void script_read_file(struct script *script, const char *path, bool is_sourced) {
  char resolved[PATH_MAX];
  if (script_is_of_system(path) || realpath(path, resolved) == NULL || script_is_of_system(resolved)) return;
  const struct script_file file = {script_keep(script, strdup(path)), script_keep(script, strdup(resolved)), script->file};
  if (!is_new(script, file.real_path, is_sourced)) return;
  const struct script_scope scope = script->scope;
  const char *text = read_text(script, path);
  if (!is_sourced) script_assign(script, "0", file.path);
  script->file = &file;
  if (script_count_bytes(script, 0)) script_read(script, text);
  script->file = file.caller;
  if (!is_sourced) script->scope = scope;
}
