#define _GNU_SOURCE
#include "sync-worker.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/fsuid.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "held-files.h"
#include "process.h"

#define SOCKET_FILE 3

/* A mount point that is open. `link` names it even if its path changes. */
struct root {
  int handle;
  char link[32];
  unsigned long flags;
  struct statx cached;
};

/* Returns false if the mount point belongs to another file system, or is hidden or unreachable. */
static bool open_root(const struct mount_table *table, const struct mount_point *point, dev_t device, struct root *root) {
  if (!point->shared || point->device != device || mount_containing(table, point->path) != point) return false;
  root->handle = open(point->path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
  if (root->handle < 0) return false;
  root->flags = point->flags;
  snprintf(root->link, sizeof root->link, "/proc/self/fd/%d", root->handle);
  if (statx(root->handle, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &root->cached) == 0 &&
      makedev(root->cached.stx_dev_major, root->cached.stx_dev_minor) == device)
    return true;
  close(root->handle);
  return false;
}

/*
 * Drops the unused directory entries of the file system, and flushes it. Inodes and their cached data stay. Returns 0 or an errno.
 *
 * Linux does both at the start of a remount, before NFS compares the options (reconfigure_super and nfs_reconfigure). This remount asks
 * for another port, which NFS always refuses with EINVAL. It therefore changes no flag, sends no request, and does not make systemd
 * read the mount table again.
 */
static int drop_names(const struct root *root) {
  return mount(NULL, root->link, NULL, MS_REMOUNT | root->flags, "port=1") == 0 || errno == EINVAL ? 0 : errno;
}

/* Opens the mount point for syncfs. Its owner can usually read it if the server squashes root. */
static int open_readable(const struct root *root) {
  int file = open(root->link, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  if (file >= 0 || errno != EACCES) return file;
  setfsgid(root->cached.stx_gid);
  setfsuid(root->cached.stx_uid);
  file = open(root->link, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  setfsuid(0);
  setfsgid(0);
  return file;
}

static void flush(const struct root *root, dev_t device, struct sync_report *report) {
  if (root->flags & MS_RDONLY) return;
  const int file = open_readable(root);
  if (file < 0) {
    /* A remount needs no access to the directory, but it reports no write errors. */
    report->error = drop_names(root);
    return;
  }
  if (syncfs(file) != 0) report->write_error = errno;
  close(file);
  if (report->write_error != 0) report->user_count = held_files_unwritten(device, report->users, UNWRITTEN_USERS_MOST);
}

static void revalidate_roots(const struct mount_table *table, dev_t device) {
  for (size_t i = 0; i < table->count; i++) {
    struct root root;
    if (!open_root(table, &table->points[i], device, &root)) continue;
    statx(root.handle, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &root.cached);
    close(root.handle);
  }
}

static struct sync_report work(const struct mount_table *table, dev_t device, enum sync_kind kind) {
  struct sync_report report = {0};
  struct root root;
  size_t first = 0;
  while (first < table->count && !open_root(table, &table->points[first], device, &root)) first++;
  if (first == table->count) return report;
  flush(&root, device, &report);
  if (kind == SYNC_REFRESH) {
    /* An entry that a system call is using survives a remount, and the scan cannot see it. Two remounts make that less likely. The second
     * also drops what a process has closed before the scan reached it. */
    drop_names(&root);
    revalidate_roots(table, device);
    held_files_revalidate(table, device);
    report.error = drop_names(&root);
  }
  close(root.handle);
  return report;
}

static _Noreturn void serve(int socket, dev_t device) {
  struct mount_table table = {0};
  uint8_t kind;
  if (dup2(socket, SOCKET_FILE) < 0 || chdir("/") != 0) _exit(1);
  process_close_files(SOCKET_FILE + 1);
  /* The agent's log must reach its end even if this process hangs. */
  dup2(STDIN_FILENO, STDOUT_FILENO);
  dup2(STDIN_FILENO, STDERR_FILENO);
  prctl(PR_SET_NAME, "mexecd-sync");
  signal(SIGALRM, SIG_DFL);
  while (read(SOCKET_FILE, &kind, 1) == 1) {
    mount_table_update(&table);
    const struct sync_report report = work(&table, device, kind);
    if (write(SOCKET_FILE, &report, sizeof report) < 0) break;
  }
  _exit(0);
}

int sync_worker_start(dev_t device) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return -1;
  const pid_t pid = fork();
  if (pid == 0) serve(ends[1], device);
  const int error = errno;
  close(ends[1]);
  if (pid < 0) close(ends[0]);
  errno = error;
  return pid < 0 ? -1 : ends[0];
}
