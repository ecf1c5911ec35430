/* Finds the programs that a command runs, as this machine resolves them, and the interpreters of scripts. */
#define _GNU_SOURCE
#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ties.h"

/* The head and the nodes install these in different directories. */
static const char own_commands[] = "mexec mpmake mps mkill";

static const char system_directories[] = "/usr/bin /bin /usr/sbin /sbin";

#define MAX_INTERPRETERS 8

static bool is_program(const char *path, struct stat *status) { return stat(path, status) == 0 && S_ISREG(status->st_mode) && access(path, X_OK) == 0; }

/* Copies the next entry of PATH as an absolute path. `rest` starts as NULL. */
static bool next_directory(const struct ties *ties, const char **rest, char directory[PATH_MAX]) {
  char entry[PATH_MAX];
  if (*rest == NULL) {
    /* The default is that of mexecd. */
    *rest = tie_variable(ties, "PATH") != NULL ? tie_variable(ties, "PATH") : "/usr/local/bin:/usr/bin:/bin";
  } else if (*(*rest)++ == '\0') return false;
  size_t length = strcspn(*rest, ":");
  snprintf(entry, sizeof entry, "%.*s", (int)length, *rest);
  *rest += length;
  for (length = strlen(entry); length > 1 && entry[length - 1] == '/';) entry[--length] = '\0';
  return tie_absolute(ties->directories[0], entry, directory);
}

static void tie_interpreter(struct ties *ties, const char *path) {
  char line[256];
  const int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (file < 0) return;
  const ssize_t length = read(file, line, sizeof line - 1);
  close(file);
  if (length < 3 || memcmp(line, "#!", 2) != 0 || ties->depth >= MAX_INTERPRETERS) return;
  line[length] = '\0';
  line[strcspn(line, "\n")] = '\0';
  tie_script(ties, line + 2);
}

static enum program_kind tie_other_program(struct ties *ties, const char *path, const struct stat *status) {
  if (status->st_mode & S_ISUID) tie_stay(ties, "%s runs with privileges on this machine", path);
  tie_resolved(ties, TIE_SAME, path);
  tie_interpreter(ties, path);
  ties->runs_other = true;
  return PROGRAM_OTHER;
}

static enum program_kind tie_program_at(struct ties *ties, const char *text) {
  char path[PATH_MAX];
  struct stat status;
  for (unsigned i = ties->directory_count; i-- > 0;) {
    if (!tie_absolute(ties->directories[i], text, path) || !is_program(path, &status)) continue;
    char *slash = strrchr(path, '/');
    *slash = '\0';
    const enum program_kind kind = is_listed(system_directories, path) ? standard_kind(slash + 1) : PROGRAM_NONE;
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
    if (!next_directory(ties, &rest, directory)) return PROGRAM_NONE;
    if (tie_absolute(directory, name, found) && is_program(found, &status)) break;
  }
  const bool is_own = is_listed(own_commands, name);
  const enum program_kind kind = is_own ? PROGRAM_OTHER : is_listed(system_directories, directory) ? standard_kind(name) : PROGRAM_NONE;
  unsigned index = 0;
  for (const char *rest = NULL; next_directory(ties, &rest, directory); index++) {
    if (!tie_absolute(directory, name, path)) continue;
    if (is_own || (kind != PROGRAM_NONE && is_listed(system_directories, directory))) tie_add(ties, TIE_UTILITY, path);
    else if (index < position) tie_add(ties, TIE_NO_PROGRAM, path);
  }
  return kind != PROGRAM_NONE ? kind : tie_other_program(ties, found, &status);
}

enum program_kind tie_program(struct ties *ties, const char *name) {
  if (name[0] == '\0' || ties->stay[0] != '\0') return PROGRAM_NONE;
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
    if (is_listed(own_commands, entry->d_name) || !tie_absolute("/usr/bin", entry->d_name, path) || !is_program(path, &status)) continue;
    if (tie_absolute(directory, entry->d_name, path) && is_program(path, &status)) tie_add(ties, TIE_SAME, path);
  }
  closedir(entries);
}

void tie_search_path(struct ties *ties) {
  char directory[PATH_MAX], path[PATH_MAX];
  for (const char *rest = NULL; next_directory(ties, &rest, directory) && !is_listed("/usr/bin /bin", directory);) {
    if (is_listed(system_directories, directory) || access(directory, X_OK) != 0) continue;
    const bool has_mexec = tie_absolute(directory, "mexec", path) && access(path, X_OK) == 0;
    if (has_mexec || is_listed("/usr/local/bin /usr/local/sbin", directory)) tie_replacements(ties, directory);
    else tie_resolved(ties, TIE_TREE, directory);
  }
}
