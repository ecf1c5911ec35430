/* Finds the programs that a command runs, as this machine resolves them, and the interpreters and commands of scripts. */
#define _GNU_SOURCE
#include <dirent.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ties.h"

#define MAX_INTERPRETERS 8

static bool is_program(const char *path, struct stat *status) { return stat(path, status) == 0 && S_ISREG(status->st_mode) && access(path, X_OK) == 0; }

static void tie_content(struct ties *ties, const char *path) {
  char line[FIRST_LINE_BYTES];
  if (!script_first_line(path, line)) {
    tie_libraries(ties, path);
    return;
  }
  const bool has_interpreter = strncmp(line, "#!", 2) == 0;
  /* An argument without an interpreter can be a data file that is executable by accident. */
  if (script_is_for_shell(line) && (has_interpreter || !ties->in_guess)) tie_script_file(ties, path, false);
  else if (has_interpreter) tie_source_file(ties, path);
  if (!has_interpreter || ties->interpreters >= MAX_INTERPRETERS) return;
  ties->interpreters++;
  tie_script(ties, line + 2);
  ties->interpreters--;
}

static enum program_kind tie_other_program(struct ties *ties, const char *path, const struct stat *status) {
  if (status->st_mode & S_ISUID) tie_stay(ties, "%s runs with privileges on this machine", path);
  tie_resolved(ties, TIE_SAME, path);
  ties->runs_other = true;
  tie_content(ties, path);
  return PROGRAM_OTHER;
}

static enum program_kind tie_program_at(struct ties *ties, const char *text) {
  char path[PATH_MAX];
  struct stat status;
  for (unsigned i = ties->script.scope.directory_count; i-- > 0;) {
    if (!join_path(ties->script.scope.directories[i], text, path) || !is_program(path, &status)) continue;
    char *slash = strrchr(path, '/');
    *slash = '\0';
    const enum program_kind kind = is_system_directory(path) ? standard_kind(slash + 1) : PROGRAM_NONE;
    *slash = '/';
    if (kind == PROGRAM_NONE) return tie_other_program(ties, path, &status);
    tie_add(ties, TIE_UTILITY, path);
    return kind;
  }
  return PROGRAM_NONE;
}

static enum program_kind tie_program_in_path(struct ties *ties, const char *name) {
  char directory[PATH_MAX], path[PATH_MAX], found[PATH_MAX];
  struct stat status;
  unsigned position = 0;
  for (const char *rest = NULL;; position++) {
    if (!script_next_in_path(&ties->script, &rest, directory)) return PROGRAM_NONE;
    if (join_path(directory, name, found) && is_program(found, &status)) break;
  }
  /* The head and the nodes install Provision's commands in different directories. */
  const bool is_own = is_own_command(name);
  const enum program_kind kind = is_own ? PROGRAM_OTHER : is_system_directory(directory) ? standard_kind(name) : PROGRAM_NONE;
  unsigned index = 0;
  for (const char *rest = NULL; script_next_in_path(&ties->script, &rest, directory); index++) {
    if (!join_path(directory, name, path)) continue;
    if (is_own || (kind != PROGRAM_NONE && is_system_directory(directory))) tie_add(ties, TIE_UTILITY, path);
    else if (index < position) tie_add(ties, TIE_NO_PROGRAM, path);
  }
  return kind != PROGRAM_NONE ? kind : tie_other_program(ties, found, &status);
}

enum program_kind tie_program(struct ties *ties, const char *name) {
  if (name[0] == '\0' || ties->script.is_stopped) return PROGRAM_NONE;
  const char *slash = strrchr(name, '/');
  const enum program_kind kind = slash != NULL ? tie_program_at(ties, name) : tie_program_in_path(ties, name);
  if (kind != PROGRAM_NONE && is_listed("make gmake mpmake ninja cargo", slash != NULL ? slash + 1 : name)) ties->uses_jobserver = true;
  return kind;
}

/* A machine has its own tools in /usr/local. Only those that hide one of the system's can change a result without an error. */
static void tie_replacements(struct ties *ties, const char *directory) {
  char path[PATH_MAX];
  struct stat status;
  DIR *entries = opendir(directory);
  if (entries == NULL) return;
  for (const struct dirent *entry; (entry = readdir(entries)) != NULL;) {
    if (is_own_command(entry->d_name) || !join_path("/usr/bin", entry->d_name, path) || !is_program(path, &status)) continue;
    if (join_path(directory, entry->d_name, path) && is_program(path, &status)) tie_add(ties, TIE_SAME, path);
  }
  closedir(entries);
}

void tie_search_path(struct ties *ties) {
  char directory[PATH_MAX], path[PATH_MAX];
  for (const char *rest = NULL; script_next_in_path(&ties->script, &rest, directory) && !is_listed("/usr/bin /bin", directory);) {
    if (is_system_directory(directory) || access(directory, X_OK) != 0) continue;
    const bool has_mexec = join_path(directory, "mexec", path) && access(path, X_OK) == 0;
    if (has_mexec || is_listed("/usr/local/bin /usr/local/sbin", directory)) tie_replacements(ties, directory);
    else tie_resolved(ties, TIE_TREE, directory);
  }
}
