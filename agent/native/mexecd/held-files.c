#define _GNU_SOURCE
#include "held-files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

#include "../common/wire.h"

/* The memory map of a process that hangs on another file server can be locked, and only a fatal signal ends the wait for it. */
#define MAPS_SECONDS 10

/* A process whose files are being visited. */
struct holder {
  int directory; /* /proc/PID */
  bool known;    /* the credentials have been read */
  bool holds;    /* it has a file of this file system */
  uid_t uid;
  gid_t gid;
  struct buffer groups;
};

struct held_file {
  int handle; /* opened with O_PATH */
  uint64_t inode;
  uid_t uid;     /* of the process */
  bool writable; /* a regular file that is open for writing */
  char path[PATH_MAX];
};

struct scan {
  dev_t device;
  /* Runs with the credentials of the process, because a server that squashes root would refuse access to private directories. */
  void (*visit)(const struct held_file *file, void *context);
  void *context;
};

static int compare_texts(const void *left, const void *right) { return strcmp(left, right); }
static bool set_has(void *const *set, const char *text) { return tfind(text, set, compare_texts) != NULL; }

/* Returns false if the set had the text already. */
static bool set_add(void **set, const char *text) {
  return !set_has(set, text) && must(tsearch(must(strdup(text)), set, compare_texts)) != NULL;
}

static bool read_text(int directory, const char *name, struct buffer *text) {
  const int file = openat(directory, name, O_RDONLY | O_CLOEXEC);
  if (file < 0) return false;
  char chunk[8192];
  for (ssize_t got; (got = read(file, chunk, sizeof chunk)) > 0;) buffer_add(text, chunk, (size_t)got);
  close(file);
  buffer_add8(text, 0);
  return true;
}

static void read_credentials(struct holder *holder) {
  struct buffer text = {0};
  if (!read_text(holder->directory, "status", &text)) return;
  char *status = (char *)buffer_bytes(&text), *groups = strstr(status, "\nGroups:");
  const char *ids = strstr(status, "\nUid:");
  holder->known = ids != NULL && groups != NULL && sscanf(ids, " Uid: %*u %*u %*u %u Gid: %*u %*u %*u %u", &holder->uid, &holder->gid) == 2;
  for (char *at = holder->known ? groups + strlen("\nGroups:") : NULL, *end; at != NULL; at = end) {
    const gid_t group = (gid_t)strtoul(at, &end, 10);
    if (end == at) break;
    buffer_add(&holder->groups, &group, sizeof group);
  }
  free(text.data);
}

static bool act_as(struct holder *holder) {
  if (!holder->known) read_credentials(holder);
  if (!holder->known || setgroups(holder->groups.length / sizeof(gid_t), (gid_t *)holder->groups.data) != 0) return false;
  setfsgid(holder->gid);
  setfsuid(holder->uid);
  return true;
}

static void act_as_root(void) {
  setfsuid(0);
  setfsgid(0);
  setgroups(0, NULL);
}

/* Uses cached attributes only, because the file can be on any file system. */
static bool is_on(dev_t device, int directory, const char *name, struct statx *status) {
  return statx(directory, name, AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, status) == 0 &&
         makedev(status->stx_dev_major, status->stx_dev_minor) == device;
}

/* Visits the file behind a link in /proc/PID. `acting` is true if the scan has the credentials of the process already. */
static void visit_link(const struct scan *scan, struct holder *holder, bool acting, const char *link) {
  struct statx status;
  struct stat mode;
  if (!is_on(scan->device, holder->directory, link, &status)) return;
  holder->holds = true;
  struct held_file file = {.handle = openat(holder->directory, link, O_PATH | O_CLOEXEC)};
  if (file.handle < 0) return;
  /* The process can have reused the descriptor, so the handle is checked again. */
  if (is_on(scan->device, file.handle, "", &status) && readlinkat(holder->directory, link, file.path, sizeof file.path - 1) > 0) {
    file.inode = status.stx_ino;
    file.writable = S_ISREG(status.stx_mode) && fstatat(holder->directory, link, &mode, AT_SYMLINK_NOFOLLOW) == 0 && (mode.st_mode & S_IWUSR);
    if (acting || act_as(holder)) {
      file.uid = holder->uid;
      scan->visit(&file, scan->context);
    }
    if (!acting) act_as_root();
  }
  close(file.handle);
}

static void visit_descriptors(const struct scan *scan, struct holder *holder, bool acting) {
  const int directory = openat(holder->directory, "fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return;
  DIR *descriptors = must(fdopendir(directory));
  for (const struct dirent *entry; (entry = readdir(descriptors)) != NULL;) {
    char link[8 + sizeof entry->d_name];
    snprintf(link, sizeof link, "fd/%s", entry->d_name);
    if (entry->d_name[0] != '.') visit_link(scan, holder, acting, link);
  }
  closedir(descriptors);
}

static void visit_mappings(const struct scan *scan, struct holder *holder, bool acting) {
  struct buffer text = {0};
  char device[32];
  snprintf(device, sizeof device, " %02x:%02x ", major(scan->device), minor(scan->device));
  alarm(MAPS_SECONDS);
  char *rest = read_text(holder->directory, "maps", &text) ? (char *)buffer_bytes(&text) : NULL;
  alarm(0);
  for (const char *line; (line = strsep(&rest, "\n")) != NULL;) {
    unsigned long start, end;
    char link[64];
    if (strstr(line, device) == NULL || sscanf(line, "%lx-%lx", &start, &end) != 2) continue;
    snprintf(link, sizeof link, "map_files/%lx-%lx", start, end);
    visit_link(scan, holder, acting, link);
  }
  free(text.data);
}

static void visit_process(const struct scan *scan, struct holder *holder) {
  char first;
  const bool readable = readlinkat(holder->directory, "exe", &first, 1) > 0;
  /* Kernel threads have no program. Without CAP_SYS_PTRACE, as under an edited unit, a process is inspected as its user. */
  if (!readable && (errno != EACCES || !act_as(holder))) return;
  visit_link(scan, holder, !readable, "cwd");
  visit_link(scan, holder, !readable, "root");
  visit_descriptors(scan, holder, !readable);
  visit_mappings(scan, holder, !readable);
  if (!readable) act_as_root();
}

/* Writes a text that stays the same until the process runs again. Returns false if the process has exited. */
static bool describe_progress(pid_t pid, char *text, size_t size) {
  clockid_t clock;
  struct timespec used;
  if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0) return false;
  snprintf(text, size, "%d %lld.%ld", pid, (long long)used.tv_sec, used.tv_nsec);
  return true;
}

/* Skips the processes that held nothing in the previous scan and have not run since. On most machines these are nearly all. */
static void visit_all(const struct scan *scan) {
  static void *earlier_uninvolved;
  void *uninvolved = NULL;
  const pid_t self = getpid();
  DIR *processes = opendir("/proc");
  if (processes == NULL) return;
  for (const struct dirent *entry; (entry = readdir(processes)) != NULL;) {
    const pid_t pid = atoi(entry->d_name);
    char progress[64];
    struct holder holder = {0};
    if (pid <= 0 || pid == self || !describe_progress(pid, progress, sizeof progress)) continue;
    if (!set_has(&earlier_uninvolved, progress)) {
      holder.directory = openat(dirfd(processes), entry->d_name, O_PATH | O_DIRECTORY | O_CLOEXEC);
      if (holder.directory < 0) continue;
      visit_process(scan, &holder);
      close(holder.directory);
      free(holder.groups.data);
    }
    if (!holder.holds) set_add(&uninvolved, progress);
  }
  closedir(processes);
  tdestroy(earlier_uninvolved, free);
  earlier_uninvolved = uninvolved;
}

static int reopen(const struct held_file *file) {
  char link[32];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file->handle);
  const int readable = open(link, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  return readable >= 0 || errno != EACCES ? readable : open(link, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
}

struct revalidation {
  const struct mount_table *table;
  dev_t device;
  void *fetched; /* set of paths and inode numbers */
  void *versions, *earlier_versions; /* sets that describe the writable files in this run and the previous one */
};

static bool fetch(int directory, const char *name, struct statx *status) {
  return statx(directory, name, AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, status) == 0;
}

/* Revalidates the directories above a path from the top down. When one has changed, the kernel looks up the names in it again. */
static void revalidate_parents(struct revalidation *run, const char *path) {
  for (const char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
    char parent[PATH_MAX];
    struct statx status;
    snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
    const struct mount_point *mount = mount_containing(run->table, parent);
    /* The worker has fetched the attributes of the mount points. */
    if (mount == NULL || mount->device != run->device || strcmp(mount->path, parent) == 0 || set_has(&run->fetched, parent)) continue;
    if (!fetch(AT_FDCWD, parent, &status) || !S_ISDIR(status.stx_mode)) return;
    set_add(&run->fetched, parent);
  }
}

/* While a file is open for writing, Linux attributes every change to this machine and keeps the cached data, even for other readers. */
static void drop_data_if_changed(struct revalidation *run, const struct held_file *file) {
  struct statx status;
  char version[96];
  if (!is_on(run->device, file->handle, "", &status)) return;
  snprintf(version, sizeof version, "%llu %llu %lld.%u", status.stx_ino, status.stx_size, status.stx_ctime.tv_sec, status.stx_ctime.tv_nsec);
  if (!set_add(&run->versions, version) || set_has(&run->earlier_versions, version)) return;
  const int opened = reopen(file);
  if (opened < 0) return;
  posix_fadvise(opened, 0, 0, POSIX_FADV_DONTNEED);
  close(opened);
}

static void revalidate(const struct held_file *file, void *context) {
  struct revalidation *run = context;
  struct statx status;
  char inode[24];
  revalidate_parents(run, file->path);
  snprintf(inode, sizeof inode, "%llu", (unsigned long long)file->inode);
  if (set_add(&run->fetched, inode)) fetch(file->handle, "", &status);
  if (file->writable) drop_data_if_changed(run, file);
}

void held_files_revalidate(const struct mount_table *table, dev_t device) {
  static void *versions;
  struct revalidation run = {.table = table, .device = device, .earlier_versions = versions};
  visit_all(&(struct scan){device, revalidate, &run});
  for (size_t i = 0; i < table->count; i++) revalidate_parents(&run, table->points[i].path);
  tdestroy(run.fetched, free);
  tdestroy(versions, free);
  versions = run.versions;
}

struct user_list {
  uint32_t *users;
  unsigned count, most;
};

/* A new descriptor gets a write error that no process has seen yet. The writer's own descriptor still gets it too. */
static void check_written(const struct held_file *file, void *context) {
  struct user_list *list = context;
  const int opened = file->writable ? reopen(file) : -1;
  if (opened < 0) return;
  if (fsync(opened) != 0 && list->count < list->most) list->users[list->count++] = file->uid;
  close(opened);
}

unsigned held_files_unwritten(dev_t device, uint32_t *users, unsigned most) {
  struct user_list list = {.users = users, .most = most};
  visit_all(&(struct scan){device, check_written, &list});
  return list.count;
}
