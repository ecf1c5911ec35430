#define _GNU_SOURCE
#include "calls.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "../client/script.h"
#include "../common/words.h"
#include "changes.h"
#include "name-test.h"
#include "registers.h"
#include "uses.h"

/* Response files can name each other in a cycle. */
#define RESPONSE_DEPTH_MOST 8

enum action {
  OPEN, LOOKUP, READ_LINK, EXECUTE, LIST, CREATE, LINK, MKDIR, REMOVE, RENAME, ATTRIBUTES, OPEN_FILE_ATTRIBUTES, TRUNCATE, CREAT,
  CONNECT, SIGNAL, LOCK, UNTRACED, MACHINE, UNAVAILABLE,
};

/* `path` is the position of the path among the arguments. With `is_relative`, the argument before it is a directory's descriptor.
 * `flags` is the position of flags in which AT_EMPTY_PATH means that the call has no path, or 0. */
struct call {
  const char *name;
  int number;
  enum action action;
  unsigned path;
  bool is_relative;
  unsigned flags;
};

#define CALL(name, ...) {#name, SYS_##name, __VA_ARGS__}
#define PLAIN(name, action) CALL(name, action, 0, false, 0)
#define AT(name, action) CALL(name, action, 1, true, 0)

#ifndef SYS_fchmodat2
#define SYS_fchmodat2 452
#endif

static const struct call calls[] = {
    AT(openat, OPEN), CALL(newfstatat, LOOKUP, 1, true, 3), CALL(statx, LOOKUP, 1, true, 2), AT(faccessat, LOOKUP), AT(faccessat2, LOOKUP), PLAIN(chdir, LOOKUP), AT(readlinkat, READ_LINK),
    PLAIN(execve, EXECUTE), AT(execveat, EXECUTE), PLAIN(getdents64, LIST), CALL(symlinkat, CREATE, 2, true, 0), AT(mknodat, CREATE), AT(linkat, LINK),
    AT(mkdirat, MKDIR), AT(unlinkat, REMOVE), AT(renameat, RENAME), AT(renameat2, RENAME), AT(fchmodat, ATTRIBUTES), AT(fchmodat2, ATTRIBUTES),
    AT(fchownat, ATTRIBUTES), AT(utimensat, ATTRIBUTES), PLAIN(setxattr, ATTRIBUTES), PLAIN(lsetxattr, ATTRIBUTES), PLAIN(truncate, TRUNCATE),
    PLAIN(removexattr, ATTRIBUTES), PLAIN(lremovexattr, ATTRIBUTES), PLAIN(fchmod, OPEN_FILE_ATTRIBUTES), PLAIN(fchown, OPEN_FILE_ATTRIBUTES),
    PLAIN(fsetxattr, OPEN_FILE_ATTRIBUTES), PLAIN(fremovexattr, OPEN_FILE_ATTRIBUTES),
#ifdef __x86_64__
    PLAIN(open, OPEN), PLAIN(creat, CREAT), PLAIN(stat, LOOKUP), PLAIN(lstat, LOOKUP), PLAIN(access, LOOKUP), PLAIN(readlink, READ_LINK), PLAIN(getdents, LIST), CALL(symlink, CREATE, 1, false, 0),
    PLAIN(mknod, CREATE), PLAIN(link, LINK), PLAIN(mkdir, MKDIR), PLAIN(unlink, REMOVE), PLAIN(rmdir, REMOVE), PLAIN(rename, RENAME), PLAIN(chmod, ATTRIBUTES),
    PLAIN(chown, ATTRIBUTES), PLAIN(lchown, ATTRIBUTES), PLAIN(utime, ATTRIBUTES), PLAIN(utimes, ATTRIBUTES),
#endif
    PLAIN(connect, CONNECT), PLAIN(bind, CONNECT), PLAIN(kill, SIGNAL), PLAIN(ptrace, MACHINE), PLAIN(mount, MACHINE), PLAIN(umount2, MACHINE), PLAIN(chroot, MACHINE),
    PLAIN(unshare, MACHINE), PLAIN(setns, MACHINE), PLAIN(reboot, MACHINE), PLAIN(init_module, MACHINE), PLAIN(finit_module, MACHINE), PLAIN(delete_module, MACHINE),
    PLAIN(sethostname, MACHINE), PLAIN(clock_settime, MACHINE), PLAIN(settimeofday, MACHINE), PLAIN(swapon, MACHINE), PLAIN(swapoff, MACHINE), PLAIN(msgget, MACHINE),
    PLAIN(semget, MACHINE), PLAIN(shmget, MACHINE), PLAIN(flock, LOCK), PLAIN(fcntl, LOCK), PLAIN(clone, UNTRACED),
    /* These reach files in ways that are not observed. Programs fall back to the other calls, as on an older kernel. */
    PLAIN(io_uring_setup, UNAVAILABLE), PLAIN(openat2, UNAVAILABLE)};
#define CALL_COUNT (sizeof calls / sizeof *calls)

#ifdef __x86_64__
#define OWN_ARCHITECTURE AUDIT_ARCH_X86_64
#else
#define OWN_ARCHITECTURE AUDIT_ARCH_AARCH64
#endif

#define LOAD(field) (struct sock_filter) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(field))
#define RETURN(value) (struct sock_filter) BPF_STMT(BPF_RET | BPF_K, (uint32_t)(value))

static const uint32_t lock_commands[] = {F_GETLK, F_SETLK, F_SETLKW, F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW};
#define LOCK_COMMAND_COUNT (sizeof lock_commands / sizeof *lock_commands)

/* The filter passes the index of the call to the tracer, and CALL_COUNT for a call of a 32-bit program. */
bool calls_trap(const struct watch *watch) {
  struct sock_filter rules[5 * CALL_COUNT + 5], *rule = rules;
  *rule++ = LOAD(offsetof(struct seccomp_data, arch));
  *rule++ = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, OWN_ARCHITECTURE, 1, 0);
  *rule++ = RETURN(SECCOMP_RET_TRACE | CALL_COUNT);
  *rule++ = LOAD(offsetof(struct seccomp_data, nr));
  for (const struct call *call = calls; call < calls + CALL_COUNT; call++) {
    /* gcc resolves every directory of every system header in this way, only to shorten the names that it prints. */
    if (call->action == READ_LINK && watch->compiles) continue;
    struct sock_filter *const test = rule++;
    if (call->number == SYS_fcntl) {
      *rule++ = LOAD(offsetof(struct seccomp_data, args[1]));
      for (size_t i = 0; i < LOCK_COMMAND_COUNT; i++)
        *rule++ = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, lock_commands[i], (uint8_t)(LOCK_COMMAND_COUNT - i), 0);
      *rule++ = RETURN(SECCOMP_RET_ALLOW);
    }
    /* LeakSanitizer starts a thread with this flag, in which every observed call would fail. */
    if (call->action == UNTRACED) {
      *rule++ = LOAD(offsetof(struct seccomp_data, args));
      *rule++ = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, CLONE_UNTRACED, 1, 0);
      *rule++ = RETURN(SECCOMP_RET_ALLOW);
    }
    if (call->flags != 0) {
      *rule++ = LOAD(offsetof(struct seccomp_data, args) + 8 * call->flags);
      *rule++ = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, AT_EMPTY_PATH, 0, 1);
      *rule++ = RETURN(SECCOMP_RET_ALLOW);
    }
    *rule++ = RETURN(call->action == UNAVAILABLE ? SECCOMP_RET_ERRNO | ENOSYS : SECCOMP_RET_TRACE | (call - calls));
    *test = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, (uint32_t)call->number, 0, (uint8_t)(rule - test - 1));
  }
  *rule++ = RETURN(SECCOMP_RET_ALLOW);
  const struct sock_fprog program = {(unsigned short)(rule - rules), rules};
  /* Before Linux 5.16, a filter otherwise turns on speculation mitigations that slow the program down. */
  return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, &program) == 0;
}

/* Returns the number of bytes read. The kernel stops at the first page that is not mapped. */
static ssize_t read_memory(struct watch *watch, pid_t pid, unsigned long long address, void *bytes, size_t size) {
  const ssize_t got = process_vm_readv(pid, &(struct iovec){bytes, size}, 1, &(struct iovec){(void *)address, size}, 1, 0);
  if (got < 0 && errno != EFAULT && errno != ESRCH) watch_stop(watch, STAY_MACHINE, "a program that cannot be traced");
  return got;
}

/* Returns the length of the path that a descriptor or AT_FDCWD stands for, or 0. */
static size_t read_descriptor(pid_t pid, int descriptor, char *path) {
  char link[48];
  snprintf(link, sizeof link, descriptor == AT_FDCWD ? "/proc/%d/cwd" : "/proc/%d/fd/%d", pid, descriptor);
  const ssize_t length = readlink(link, path, PATH_MAX - 1);
  if (length <= 0 || path[0] != '/') return 0;
  path[length] = '\0';
  return (size_t)length;
}

static bool make_absolute(struct watch *watch, pid_t pid, int directory, const char *name, char *path) {
  size_t length = name[0] == '/' ? 0 : read_descriptor(pid, directory, path);
  if (name[0] != '/' && length == 0) return false;
  if (length > 1) path[length++] = '/';
  if (length + strlen(name) >= PATH_MAX) {
    watch_stop(watch, STAY_UNWATCHED, "a path is too long");
    return false;
  }
  /* In a report, a trailing slash would stand for the names in the directory. */
  for (length = (size_t)(stpcpy(path + length, name) - path); length > 1 && path[length - 1] == '/';) path[--length] = '\0';
  return true;
}

/* Reads the path at `*argument` and makes it absolute. Returns false if the call has none, or is going to fail. */
static bool read_path(struct watch *watch, pid_t pid, const unsigned long long *argument, bool is_relative, char *path) {
  char name[PATH_MAX];
  ssize_t got = *argument == 0 ? -1 : read_memory(watch, pid, *argument, name, 256);
  if (got == 256 && memchr(name, '\0', 256) == NULL) got = read_memory(watch, pid, *argument, name, sizeof name);
  if (got <= 0 || memchr(name, '\0', (size_t)got) == NULL || name[0] == '\0') return false;
  return make_absolute(watch, pid, is_relative ? (int)argument[-1] : AT_FDCWD, name, path);
}

static void examine_open(struct watch *watch, pid_t pid, const char *path, int flags) {
  /* systemd's libraries resolve a path one name at a time in this way. The file at its end is opened by another call. */
  if ((flags & O_PATH) && (flags & O_NOFOLLOW)) return;
  if ((flags & O_TMPFILE) == O_TMPFILE) change_temporary_space(watch, path);
  if ((flags & O_PATH) || (flags & O_TMPFILE) == O_TMPFILE) use_path(watch, pid, path, false);
  else if ((flags & O_ACCMODE) != O_RDONLY || (flags & (O_CREAT | O_TRUNC))) change_open(watch, pid, path, flags);
  /* The dynamic linker uses exactly these flags, and the static linker does not. */
  else if (flags == (O_RDONLY | O_CLOEXEC) && strstr(last_part(path), ".so") != NULL) use_library(watch, pid, path);
  else use_path(watch, pid, path, true);
}

/* The kernel opens the interpreter of a script itself, and grants no privileges to a traced program. */
static void examine_execute(struct watch *watch, pid_t pid, const char *path) {
  char start[256] = "", interpreter[PATH_MAX];
  struct stat status;
  use_path(watch, pid, path, true);
  if (stat(path, &status) != 0 || !S_ISREG(status.st_mode)) return;
  if ((status.st_mode & (S_ISUID | S_ISGID)) || getxattr(path, "security.capability", NULL, 0) > 0) watch_stop(watch, STAY_MACHINE, path);
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  const bool is_script = file >= 0 && read(file, start, sizeof start - 1) > 2 && start[0] == '#' && start[1] == '!';
  if (file >= 0) close(file);
  const char *name = is_script ? strtok(start + 2, " \t\n") : NULL;
  if (name != NULL && make_absolute(watch, pid, AT_FDCWD, name, interpreter)) use_path(watch, pid, interpreter, true);
}

/* The C library asks the kernel and the account services through sockets. Any other peer may exist on one machine only. */
static void examine_connect(struct watch *watch, pid_t pid, unsigned long long address, size_t size) {
  struct { struct sockaddr_un address; char end; } peer = {0};
  if (read_memory(watch, pid, address, &peer, size < sizeof peer.address ? size : sizeof peer.address) <= 0 || peer.address.sun_family == AF_NETLINK) return;
  const char *path = peer.address.sun_path;
  if (peer.address.sun_family != AF_UNIX) watch_stop(watch, STAY_MACHINE, "the network");
  else if (!is_ignored(watch, path)) watch_stop(watch, STAY_MACHINE, path[0] == '\0' ? "a local socket" : path);
}

static void examine_signal(struct watch *watch, int receiver) {
  char pid[16];
  watch->has_sent_signal = true;
  snprintf(pid, sizeof pid, "%lld", llabs(receiver));
  if (receiver != 0 && path_entry(&watch->processes, pid)->flags == 0) watch_stop(watch, STAY_MACHINE, "a signal to another process");
}

static void fail_as_existing(struct watch *watch, pid_t pid) {
  if (!fail_call(pid, EEXIST) && errno != ESRCH) watch_stop(watch, STAY_UNWATCHED, strerror(errno));
}

static void examine_path(struct watch *watch, pid_t pid, const struct call *call, const unsigned long long *argument) {
  char path[PATH_MAX], second[PATH_MAX];
  if (!read_path(watch, pid, argument, call->is_relative, path)) return;
  const bool has_second = (call->action == LINK || call->action == RENAME) && read_path(watch, pid, argument + 1 + call->is_relative, call->is_relative, second);
  switch (call->action) {
    case OPEN: examine_open(watch, pid, path, (int)argument[1]); break;
    case CREAT: change_open(watch, pid, path, O_WRONLY | O_CREAT | O_TRUNC); break;
    case TRUNCATE: change_open(watch, pid, path, O_WRONLY); break;
    case READ_LINK: use_link(watch, pid, path); break;
    case EXECUTE: examine_execute(watch, pid, path); break;
    case CREATE: change_create(watch, path); break;
    case MKDIR:
      if (!change_mkdir(watch, pid, path)) fail_as_existing(watch, pid);
      break;
    case REMOVE: change_remove(watch, path); break;
    case ATTRIBUTES: change_attributes(watch, path); break;
    case RENAME:
      if (has_second) change_rename(watch, path, second, call->number == SYS_renameat2 ? (unsigned)argument[3] : 0);
      break;
    case LINK:
      if (has_second) change_link(watch, path, second);
      break;
    default: use_path(watch, pid, path, false);
  }
}

void calls_examine(struct watch *watch, pid_t pid) {
  unsigned long index;
  unsigned long long arguments[5];
  char path[PATH_MAX];
  if (ptrace(PTRACE_GETEVENTMSG, pid, 0, &index) != 0 || !read_arguments(pid, arguments)) {
    /* A process that has been killed meanwhile does not make its call. */
    if (errno != ESRCH) watch_stop(watch, STAY_UNWATCHED, strerror(errno));
    return;
  }
  if (index >= CALL_COUNT) {
    watch_stop(watch, STAY_MACHINE, "a 32-bit program");
    return;
  }
  const struct call *call = &calls[index];
  watch->caller = pid;
  if (call->action == MACHINE) watch_stop(watch, STAY_MACHINE, call->name);
  else if (call->action == UNTRACED) watch_stop(watch, STAY_MACHINE, "a program that cannot be traced");
  else if (call->action == LOCK) change_lock(watch, pid, read_descriptor(pid, (int)arguments[0], path) > 0 ? path : "a lock");
  else if (call->action == CONNECT) examine_connect(watch, pid, arguments[1], (socklen_t)arguments[2]);
  else if (call->action == SIGNAL) examine_signal(watch, (int)arguments[0]);
  else if (call->action == OPEN_FILE_ATTRIBUTES || (call->number == SYS_utimensat && arguments[1] == 0)) {
    if (read_descriptor(pid, (int)arguments[0], path) > 0) change_attributes(watch, path);
  } else if (call->action != LIST) examine_path(watch, pid, call, arguments + call->path);
  else if (read_descriptor(pid, (int)arguments[0], path) > 0) use_listing(watch, path);
  if (name_test_rejects_call(watch, pid)) fail_as_existing(watch, pid);
}

/* Checks the arguments in a command line, at depth 0, or in a response file. In both, @FILE stands for further arguments. */
static void examine_words(struct watch *watch, pid_t pid, const char *path, unsigned depth) {
  char *text = NULL, word[PATH_MAX], named[PATH_MAX];
  size_t size;
  struct stat status;
  FILE *file = stat(path, &status) == 0 && S_ISREG(status.st_mode) ? fopen(path, "re") : NULL;
  if (file != NULL && depth > RESPONSE_DEPTH_MOST) watch_stop(watch, STAY_MACHINE, path);
  while (file != NULL && watch->stopped == STAY_NONE && getdelim(&text, &size, depth == 0 ? '\0' : '\n', file) > 0) {
    if (native_option_in(text) != NULL) watch_stop(watch, STAY_PROCESSOR, depth == 0 ? text : native_option_in(text));
    if (depth == 0 && text[0] == '@' && make_absolute(watch, pid, AT_FDCWD, text + 1, named)) examine_words(watch, pid, named, 1);
    for (const char *at = text; depth > 0 && watch->stopped == STAY_NONE && (at = script_next_word(at, word, sizeof word)) != NULL;)
      if (word[0] == '@' && make_absolute(watch, pid, AT_FDCWD, word + 1, named)) examine_words(watch, pid, named, depth + 1);
  }
  free(text);
  if (file != NULL) fclose(file);
}

void calls_examine_program(struct watch *watch, pid_t pid) {
  char path[32];
  snprintf(path, sizeof path, "/proc/%d/cmdline", pid);
  examine_words(watch, pid, path, 0);
}
