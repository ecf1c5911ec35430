/* Finds the paths in a command's words, and decides what another node must have at each. */
#define _GNU_SOURCE
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ties.h"

#define MAX_RESOLVE_DEPTH 16

/* These mean the job's own process and streams on any machine. tie-descriptors.c examines the descriptors above 2. */
static const char own_paths[] = "/dev/null /dev/stdin /dev/stdout /dev/stderr /dev/fd /dev/fd/* /proc/self /proc/self/* /proc/thread-self/*";

/* Scripts size their work by these, or log them, as programs do. */
static const char machine_facts[] = "/proc/cpuinfo /proc/meminfo /proc/loadavg /proc/uptime /proc/version /sys/fs/cgroup/* /sys/devices/system/*";

/* Returns whether a path lies below the working directory, which the node shares, and is reached without a link or another mount. */
static bool stays_inside(const struct ties *ties, const char *path) {
  const size_t start = strlen(ties->script.scope.directories[0]);
  if (strncmp(path, ties->script.scope.directories[0], start) != 0 || (path[start] != '/' && path[start] != '\0')) return false;
  if (strstr(path + start, "/..") != NULL) return false;
  char part[PATH_MAX];
  struct stat top, status;
  for (size_t end = start; path[end] != '\0';) {
    end += 1 + strcspn(path + end + 1, "/");
    snprintf(part, sizeof part, "%.*s", (int)end, path);
    if (lstat(part, &status) != 0) return true;
    if (S_ISLNK(status.st_mode) || S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode)) return false;
    if (S_ISDIR(status.st_mode) && (stat(ties->script.scope.directories[0], &top) != 0 || status.st_dev != top.st_dev)) return false;
  }
  return true;
}

/* Like realpath, but also for a path whose last names, or the target of whose link, do not exist yet. */
static bool resolve(const char *path, char resolved[PATH_MAX], unsigned depth) {
  char text[PATH_MAX], parent[PATH_MAX];
  if (realpath(path, resolved) != NULL) return true;
  const char *name = strrchr(path, '/') + 1;
  snprintf(text, sizeof text, "%.*s", name == path + 1 ? 1 : (int)(name - 1 - path), path);
  if (depth >= MAX_RESOLVE_DEPTH || !resolve(text, parent, depth + 1) || !join_path(parent, name, resolved)) return false;
  const ssize_t length = readlink(resolved, text, sizeof text - 1);
  if (length < 0) return true;
  text[length] = '\0';
  char target[PATH_MAX];
  return join_path(parent, text, target) && resolve(target, resolved, depth + 1);
}

void tie_resolved(struct ties *ties, enum tie_kind kind, const char *path) {
  char resolved[PATH_MAX];
  if (strcmp(path, ties->script.scope.directories[0]) != 0 && stays_inside(ties, path)) return;
  tie_add(ties, kind, path);
  /* A file server that squashes root hides the links in a private directory from the agent. */
  if (!is_of_distribution(path) && resolve(path, resolved, 0)) tie_add(ties, kind, resolved);
}

/* A command can name thousands of files in one directory, and one of them stands for all. */
static void tie_shared_file(struct ties *ties, const char *path) {
  struct stat status;
  const size_t length = (size_t)(strrchr(path, '/') - path) + 1;
  if (lstat(path, &status) != 0 || !S_ISLNK(status.st_mode)) {
    if (strlen(ties->shared_parent) == length && memcmp(ties->shared_parent, path, length) == 0) return;
    snprintf(ties->shared_parent, sizeof ties->shared_parent, "%.*s", (int)length, path);
  }
  tie_resolved(ties, TIE_SHARED, path);
}

static void tie_directory(struct ties *ties, const char *path) {
  const bool may_be_compared = ties->in_variable || ties->script.file != NULL;
  /* The distribution's directories are too large to compare, and programs use them without being told to. */
  if (may_be_compared && is_of_distribution(path)) tie_add(ties, TIE_SAME, path);
  else if (!may_be_compared || access(path, W_OK) == 0) tie_resolved(ties, TIE_SHARED, path);
  else if (!ties->builds_paths) tie_resolved(ties, TIE_TREE, path);
  /* With a slash, only the names in the directory are compared. The paths that are built from it get their own ties. */
  else tie_add(ties, TIE_SAME, script_format(&ties->script, "%s/", path));
}

/* The command may create the path, or it is a pattern that stands for the files of a directory. */
static void tie_missing(struct ties *ties, const char *path) {
  char parent[PATH_MAX];
  struct stat status;
  snprintf(parent, sizeof parent, "%s", path);
  /* A link whose target does not exist yet counts as writable. */
  bool is_link = false;
  do {
    is_link = is_link || lstat(parent, &status) == 0;
    *strrchr(parent, '/') = '\0';
  } while (parent[0] != '\0' && stat(parent, &status) != 0);
  const bool is_pattern = parent[0] != '\0' && strpbrk(path + strlen(parent), "*?[{") != NULL;
  const bool may_write = is_link || access(parent[0] == '\0' ? "/" : parent, W_OK) == 0;
  if (is_pattern && !may_write && ties->script.file != NULL) tie_directory(ties, parent);
  else if (is_pattern || may_write) tie_shared_file(ties, path);
  else tie_resolved(ties, TIE_SAME, path);
}

static void tie_absolute_path(struct ties *ties, char *path) {
  struct stat status;
  for (size_t end = strlen(path); end > 1 && path[end - 1] == '/';) path[--end] = '\0';
  if (is_listed(own_paths, path) || stays_inside(ties, path)) return;
  if (ties->script.file != NULL && (is_listed(machine_facts, path) || strncmp(path, "/proc/" UNKNOWN_TEXT, 7) == 0)) return;
  if (strcmp(path, "/dev/tty") == 0) {
    if (!ties->options->tty && !ties->in_variable) tie_stay(ties, "the command uses /dev/tty; --tty gives it a terminal on any node");
  } else if (stat(path, &status) != 0) tie_missing(ties, path);
  else if (S_ISDIR(status.st_mode)) tie_directory(ties, path);
  else if (S_ISREG(status.st_mode)) {
    /* Root can write every file, but the programs and libraries that variables select are only read. */
    const bool is_read_only = access(path, W_OK) != 0 || (ties->in_variable && is_of_distribution(path));
    if (is_read_only) tie_resolved(ties, TIE_SAME, path);
    else tie_shared_file(ties, path);
  } else if (ties->in_variable && !S_ISFIFO(status.st_mode)) return; /* These are the sockets and the terminal of a login session. */
  else if (S_ISCHR(status.st_mode)) tie_add(ties, TIE_SAME, path);
  else tie_stay(ties, "%s is a pipe, socket or device of this machine", path);
}

void tie_path(struct ties *ties, const char *text) {
  char path[PATH_MAX];
  if (text[0] == '\0' || ties->script.is_stopped) return;
  const unsigned count = ties->script.scope.directory_count;
  /* A script that has entered a directory returns with `..`, which must not count as the parent of the first. */
  for (unsigned i = text[0] == '/' || (ties->script.file != NULL && strncmp(text, "..", 2) == 0) ? count - 1 : 0; i < count; i++)
    if (join_path(ties->script.scope.directories[i], text, path)) tie_absolute_path(ties, path);
}

/* A path can follow an option's name directly: -Iinclude, -o/srv/out, -isystem../include. */
static void tie_option(struct ties *ties, char *option) {
  char path[PATH_MAX];
  if (!isalpha((unsigned char)option[1])) return;
  if (!ties->in_variable) tie_path(ties, option + 2);
  char *rest = option + 1;
  while (isalpha((unsigned char)*rest)) rest++;
  if (*rest != '/' && strncmp(rest, "..", 2) != 0) return;
  /* In -Isrc/lib, the path is not /lib. */
  const char separator = *rest;
  *rest = '\0';
  const bool is_relative = rest > option + 2 && join_path(ties->script.scope.directories[0], option + 2, path) && access(path, F_OK) == 0;
  *rest = separator;
  if (!is_relative) tie_path(ties, rest);
}

void tie_paths_inside(struct ties *ties, const char *word) {
  static const char separators[] = " \t\n=:,;'\"`()<>|&@{}";
  char piece[PATH_MAX];
  for (const char *at = word + strspn(word, separators); *at != '\0'; at += strspn(at, separators)) {
    const size_t length = strcspn(at, separators);
    const bool is_url = at > word && at[-1] == ':' && strncmp(at, "//", 2) == 0 && at[2] != '/';
    const bool is_whole = at == word && at[length] == '\0';
    /* A slash among other words is a division. In file:///tmp, the path starts at the last of the three. */
    const size_t slashes = strspn(at, "/"), skipped = slashes > 1 ? slashes - 1 : 0;
    snprintf(piece, sizeof piece, "%.*s", (int)(length - skipped), at + skipped);
    at += length;
    if (is_url || (slashes == length && (*at == ' ' || ties->in_guess))) continue;
    if (piece[0] == '-') tie_option(ties, piece);
    else if (!is_whole && (!ties->in_variable || piece[0] == '/' || piece[0] == '.')) tie_path(ties, piece);
  }
  /* The word itself can be a path that contains separators, but /a:/b is a list, and not a new file in the root directory. */
  const bool is_one_piece = word[strcspn(word, separators)] == '\0';
  if (ties->in_guess && word[strspn(word, "/")] == '\0') return;
  if (word[0] == '-' || (ties->in_variable && word[0] != '/' && word[0] != '.')) return;
  if (is_one_piece || word[0] != '/' || strchr(word, ' ') != NULL || access(word, F_OK) == 0) tie_path(ties, word);
}
