#define _GNU_SOURCE
#include "uses.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../common/words.h"
#include "../mpsh/recipe.h"

/* These differ between any two machines: caches, the accounts that nodes get from the head, and the translations of messages. */
static const char *const always_ignored[] = {
    "/etc/ld.so.cache", "/etc/nsswitch.conf", "/etc/passwd", "/etc/group", "/etc/selinux/*", "*/userdb", "*/userdb/*", "/*/nscd/*", "/var/lib/sss/*",
    "/usr/share/locale*", "/usr/lib*/gconv/*", NULL};

static const char *const usual_ccache[] = {"*/.ccache", "*/.ccache/*", "*/.cache/ccache*", NULL};
static const char *const scratch[] = {"*/__pycache__*", "*/ccache-tmp*", NULL};

/* A process learns about itself and sizes its thread pools from these. */
static const char *const harmless_virtual[] = {
    "/dev", "/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/fd", "/dev/ptmx", "/dev/pts/*", "/proc", "/proc/self", "/proc/self/*", "/proc/thread-self/*",
    "/proc/filesystems", "/proc/mounts", "/proc/cgroups", "/proc/meminfo", "/proc/stat", "/proc/sys/vm/*", "/proc/sys/crypto/*", "/proc/sys/kernel/ngroups_max",
    "/proc/sys/kernel/cap_last_cap", "/proc/sys/kernel/random/uuid", "/sys/devices/system/*", "/sys/fs/*", "/sys/kernel/mm/*", NULL};

/* A program that is the same on both machines gives the same results with any version of these parts of the C library. */
static const char *const c_library[] = {"libc.so.*", "libdl.so.*", "libpthread.so.*", "librt.so.*", "libutil.so.*", "libnss_*", NULL};

static bool matches(const char *text, const char *const *patterns) {
  for (; *patterns != NULL; patterns++)
    if (fnmatch(*patterns, text, 0) == 0) return true;
  return false;
}

bool is_in_ccache(const char *path) {
  /* The settings affect the objects, and undo must not remove them. */
  if (is_listed("ccache.conf*", last_part(path))) return false;
  if (matches(path, usual_ccache)) return true;
  const char *directory = getenv("CCACHE_DIR");
  size_t length = directory == NULL ? 0 : strlen(directory);
  while (length > 0 && directory[length - 1] == '/') length--;
  return length > 0 && strncmp(path, directory, length) == 0 && (path[length] == '/' || path[length] == '\0');
}

/* ccache 3 adds an extension, and reads its entries again after it has stored them. */
bool is_ccache_entry(const char *path) { return is_in_ccache(path) && strchr(last_part(path), '.') == NULL && strcmp(last_part(path), "stats") != 0; }

bool is_disposable(const struct watch *watch, const char *path) { return matches(path, scratch) || is_in_ccache(path) || matches_any(path, watch->ignored); }

/* Machines can store one locale in different files, so the agents compare these paths by the locale, even if they are missing. */
static bool is_locale(const char *path) { return is_listed("/usr/lib/locale/*", path); }

bool is_ignored(const struct watch *watch, const char *path) {
  /* The locale affects only a compiler's messages, but the order and the formats of other programs. */
  if (watch->compiles && is_locale(path)) return true;
  return matches(path, always_ignored) || is_disposable(watch, path);
}

static bool is_utility(const char *path) {
  return (strncmp(path, "/usr/bin/", 9) == 0 || strncmp(path, "/bin/", 5) == 0) && standard_kind(last_part(path)) != PROGRAM_NONE;
}

static void report_once(struct watch *watch, enum record_type type, const char *text) {
  struct path_entry *entry = path_entry(&watch->paths, text);
  if ((entry->flags & PATH_REPORTED) == 0) report_add(watch, type, text);
  entry->flags |= PATH_REPORTED;
}

static bool is_compared(struct watch *watch, const char *path, const struct resolved *resolved) {
  if (watch->any_architecture || (path_entry(&watch->paths, resolved->path)->flags & PATH_OWNED)) return false;
  /* The entries of attempts are unreadable, so this one comes from a job that has run this node's compiler without a check. */
  if (resolved->shared_length == 0 && S_ISREG(resolved->mode) && (resolved->mode & S_IRUSR) && is_ccache_entry(path)) return !matches_any(path, watch->ignored);
  return !is_ignored(watch, path) && (strcmp(path, resolved->path) == 0 || !is_ignored(watch, resolved->path));
}

void use_resolved(struct watch *watch, const char *path, const struct resolved *resolved) {
  char text[2 * PATH_MAX];
  if (resolved->shared_length > 0) {
    /* The node may have another file system at the place of this shared directory. */
    snprintf(text, sizeof text, "%.*s", (int)resolved->shared_length, resolved->path);
    report_once(watch, RECORD_USED, text);
    if (!resolved->has_local_link) return;
  }
  /* A compiler only searches its directories, and what it finds or misses there is reported by itself. */
  if (!is_compared(watch, path, resolved) || (watch->compiles && S_ISDIR(resolved->mode) && path[strlen(path) - 1] != '/')) return;
  if (strchr(path, '\n') != NULL) watch_stop(watch, STAY_UNWATCHED, "a path contains a newline");
  else if (S_ISREG(resolved->mode) && is_utility(resolved->path)) {
    snprintf(text, sizeof text, "%s\n%s", path, last_part(resolved->path));
    report_once(watch, RECORD_UTILITY, text);
  } else report_once(watch, resolved->mode == 0 && resolved->shared_length == 0 && !is_locale(path) ? RECORD_ABSENT : RECORD_USED, path);
}

/* Returns the number of the descriptor that a path names, or -1. */
static int descriptor_in(const char *path) {
  int number;
  if (is_listed("/dev/stdin /dev/stdout /dev/stderr", path)) return path[8] == 'i' ? 0 : path[8] == 'o' ? 1 : 2;
  return sscanf(path, "/dev/fd/%d", &number) == 1 || sscanf(path, "/proc/self/fd/%d", &number) == 1 ? number : -1;
}

static bool is_own_process(struct watch *watch, const char *path) {
  char pid[16];
  return sscanf(path, "/proc/%15[0-9]", pid) == 1 && path_entry(&watch->processes, pid)->flags != 0;
}

void use_virtual(struct watch *watch, pid_t pid, const char *path) {
  const int descriptor = descriptor_in(path);
  char link[64];
  struct stat status;
  if (descriptor >= 0) {
    snprintf(link, sizeof link, "/proc/%d/fd/%d", pid, descriptor);
    if (stat(link, &status) == 0 && status.st_ino == watch->placeholder.st_ino && status.st_dev == watch->placeholder.st_dev) watch_stop(watch, STAY_DESCRIPTOR, path);
  } else if (!matches(path, harmless_virtual) && !is_own_process(watch, path) && !is_ignored(watch, path)) watch_stop(watch, STAY_MACHINE, path);
}

static pid_t pending_pid;

void use_pending(struct watch *watch) {
  struct resolved resolved;
  if (watch->pending[0] == '\0') return;
  resolve(watch, watch->pending, true, &resolved);
  struct path_entry *entry = path_entry(&watch->paths, resolved.path);
  if (resolved.is_virtual) use_virtual(watch, pending_pid, resolved.path);
  /* A FIFO connects only the processes of one machine, also in a shared directory. */
  else if (watch->pending_is_read && S_ISFIFO(resolved.mode) && (entry->flags & PATH_OWNED) == 0) watch_stop(watch, STAY_MACHINE, resolved.path);
  else use_resolved(watch, watch->pending, &resolved);
  if (watch->pending_is_read && resolved.mode != 0) entry->flags |= PATH_READ;
  watch->pending[0] = '\0';
}

/* The path is examined after the process has looked it up. The kernel has cached it by then, so that costs no NFS request. */
void use_path(struct watch *watch, pid_t pid, const char *path, bool is_read) {
  struct path_entry *entry = path_entry(&watch->paths, path);
  const unsigned flags = is_read ? PATH_EXAMINED | PATH_OPENED : PATH_EXAMINED;
  const bool is_descriptor = descriptor_in(path) >= 0;
  use_pending(watch);
  if ((entry->flags & flags) == flags && !is_descriptor) return;
  entry->flags |= flags;
  snprintf(watch->pending, sizeof watch->pending, "%s", path);
  watch->pending_is_read = is_read;
  pending_pid = pid;
  if (is_descriptor) use_pending(watch);
}

void use_library(struct watch *watch, pid_t pid, const char *path) {
  char link[32], program[PATH_MAX] = "";
  const char *name = last_part(path);
  const bool is_system = strncmp(path, "/lib", 4) == 0 || strncmp(path, "/usr/lib", 8) == 0;
  /* The last digits of libm's results can change between versions, but compilers compute constants with their own arithmetic. */
  if (is_system && (matches(name, c_library) || (watch->compiles && strncmp(name, "libm.so.", 8) == 0))) return;
  snprintf(link, sizeof link, "/proc/%d/exe", pid);
  if (is_system && readlink(link, program, sizeof program - 1) > 0 && is_utility(program)) return;
  use_path(watch, pid, path, true);
}

void use_link(struct watch *watch, pid_t pid, const char *path) {
  struct resolved link;
  char text[2 * PATH_MAX] = "";
  use_path(watch, pid, path, false);
  resolve(watch, path, false, &link);
  if (link.is_virtual || link.shared_length > 0 || link.mode == 0 || !is_compared(watch, path, &link)) return;
  /* The text stays empty if the path is no link, which it must then not be at home either. */
  const int length = snprintf(text, PATH_MAX, "%s\n", path);
  if (length < PATH_MAX && (!S_ISLNK(link.mode) || readlink(link.path, text + length, PATH_MAX - 1) > 0)) report_once(watch, RECORD_LINK, text);
}

void use_listing(struct watch *watch, const char *path) {
  struct resolved resolved;
  char text[PATH_MAX + 1];
  resolve(watch, path, true, &resolved);
  if (resolved.is_virtual || resolved.shared_length > 0) return;
  snprintf(text, sizeof text, "%s/", strcmp(resolved.path, "/") == 0 ? "" : resolved.path);
  use_resolved(watch, text, &resolved);
}
