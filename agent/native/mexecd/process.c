#define _GNU_SOURCE
#include "process.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/keyctl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <termios.h>
#include <unistd.h>

#include "terminal-leader.h"

struct reader {
  uint8_t *bytes;
  size_t left;
  bool broken;
};

static uint8_t *take(struct reader *reader, size_t length) {
  static uint8_t nothing[16];
  if (reader->left < length) {
    reader->broken = true;
    reader->left = 0;
    return nothing;
  }
  uint8_t *bytes = reader->bytes;
  reader->bytes += length;
  reader->left -= length;
  return bytes;
}

static uint16_t take16(struct reader *reader) { return read16(take(reader, 2)); }
static uint32_t take32(struct reader *reader) { return read32(take(reader, 4)); }
static uint64_t take64(struct reader *reader) { return read64(take(reader, 8)); }

static char *take_string(struct reader *reader) {
  uint8_t *end = reader->left == 0 ? NULL : memchr(reader->bytes, 0, reader->left);
  if (end == NULL) {
    reader->broken = true;
    return NULL;
  }
  return (char *)take(reader, (size_t)(end - reader->bytes) + 1);
}

static char **take_strings(struct reader *reader, uint32_t count) {
  /* Reject a count above the number of remaining bytes before allocating memory. Each string needs at least one byte. */
  if (reader->broken || count > reader->left) {
    reader->broken = true;
    return NULL;
  }
  char **strings = must(calloc((size_t)count + 1, sizeof *strings));
  for (uint32_t i = 0; i < count && !reader->broken; i++) strings[i] = take_string(reader);
  return strings;
}

static void take_terminal(struct reader *reader, struct process *process) {
  process->rows = take16(reader);
  process->columns = take16(reader);
  process->x_pixels = take16(reader);
  process->y_pixels = take16(reader);
  for (int i = 0; i < 4; i++) process->modes[i] = take32(reader);
  process->control_count = take32(reader);
  if (process->control_count > CONTROLS_MOST) reader->broken = true;
  else process->controls = take(reader, process->control_count);
}

bool process_decode(struct process *process, uint8_t *payload, size_t length) {
  struct reader reader = {.bytes = payload, .left = length};
  memset(process, 0, sizeof *process);
  if (*take(&reader, 1) != PROCESS_VERSION) return false;
  process->flags = *take(&reader, 1);
  take16(&reader);
  process->file_mask = take32(&reader);
  process->nice = (int32_t)take32(&reader);
  process->ignored = take64(&reader);
  process->blocked = take64(&reader);
  process->limit_count = take32(&reader);
  if (process->limit_count > LIMITS_MOST) return false;
  for (uint32_t i = 0; i < process->limit_count; i++) {
    process->limits[i].resource = take32(&reader);
    process->limits[i].soft = take64(&reader);
    process->limits[i].hard = take64(&reader);
  }
  if (process->flags & PROCESS_TTY) take_terminal(&reader, process);
  if (reader.broken) return false;
  uint32_t arguments = take32(&reader), environment = take32(&reader);
  process->directory = take_string(&reader);
  process->output = take_string(&reader);
  process->arguments = take_strings(&reader, arguments);
  process->environment = take_strings(&reader, environment);
  if (!reader.broken && reader.left == 0 && arguments > 0) return true;
  process_free(process);
  return false;
}

void process_free(struct process *process) {
  free(process->arguments);
  free(process->environment);
  process->arguments = process->environment = NULL;
}

void process_set_terminal(const struct process *process, int terminal) {
  struct winsize size = {process->rows, process->columns, process->x_pixels, process->y_pixels};
  if (size.ws_row > 0 || size.ws_col > 0) ioctl(terminal, TIOCSWINSZ, &size);
  struct termios modes;
  if (process->control_count == 0 || tcgetattr(terminal, &modes) != 0) return;
  modes.c_iflag = process->modes[0];
  modes.c_oflag = process->modes[1];
  /* c_cflag (speed and character size) is not copied: the pseudo-terminal keeps its own. */
  modes.c_lflag = process->modes[3];
  for (uint32_t i = 0; i < process->control_count && i < NCCS; i++) modes.c_cc[i] = process->controls[i];
  tcsetattr(terminal, TCSANOW, &modes);
}

static int start_errors = STDERR_FILENO;

static _Noreturn void give_up(int status, const char *format, ...) {
  const int error = errno;
  char host[HOST_NAME_MAX + 1] = "?", text[PATH_MAX + 512];
  gethostname(host, sizeof host - 1);
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  dprintf(start_errors, "mexec: %s: %s: %s\n", host, text, strerror(error));
  _exit(status);
}

static void write_file(const char *path, const char *text) {
  const int file = open(path, O_WRONLY | O_CLOEXEC);
  if (file < 0) return;
  /* A failed write is ignored: it affects only the job's OOM score. */
  if (write(file, text, strlen(text)) < 0) errno = 0;
  close(file);
}

/* Switches to the job's user and groups. Raw system calls are enough, because this child has no other threads for libc to update. */
static void take_identity(const struct owner *owner) {
  gid_t *groups = must(calloc((size_t)owner->group_count + 1, sizeof *groups));
  for (uint32_t i = 0; i < owner->group_count; i++) groups[i] = read32(owner->groups + 4 * (size_t)i);
  if (syscall(SYS_setgroups, (size_t)owner->group_count, groups) != 0) give_up(255, "cannot set the supplementary groups of user %u", owner->uid);
  if (syscall(SYS_setresgid, owner->gid, owner->gid, owner->gid) != 0) give_up(255, "cannot switch to group %u", owner->gid);
  if (syscall(SYS_setresuid, owner->uid, owner->uid, owner->uid) != 0) give_up(255, "cannot switch to user %u", owner->uid);
  free(groups);
}

void process_close_files(int first) {
  if (syscall(SYS_close_range, (unsigned)first, ~0u, 0u) == 0) return;
  /* Linux before 5.9 has no close_range, so close each descriptor. Exit on failure, because a job must never get mexecd's files. */
  DIR *files = opendir("/proc/self/fd");
  if (files == NULL) _exit(255);
  for (const struct dirent *entry; (entry = readdir(files)) != NULL;) {
    const int file = atoi(entry->d_name);
    if (file >= first && file != dirfd(files)) close(file);
  }
  closedir(files);
}

static void take_streams(const struct process *process, const int streams[3]) {
  for (int i = 0; i < 3; i++)
    if (dup2(streams[i], i) < 0) _exit(255);
  if (process->flags & PROCESS_TTY) ioctl(STDIN_FILENO, TIOCSCTTY, 0);
  if (process->gate != 0 && dup2(process->gate, 3) < 0) _exit(255);
  process_close_files(process->gate != 0 ? 4 : 3);
}

void process_pass_gate(int gate) {
  char go;
  if (read(gate, &go, 1) != 1) _exit(255);
  close(gate);
}

/* Gives the job a new session keyring, so that it cannot read the keys in the agent's keyring. The keyring is created as root, because a
 * user may own only 200 keys but may run more than 200 jobs. */
void process_leave_keyring(void) { syscall(SYS_keyctl, KEYCTL_JOIN_SESSION_KEYRING, NULL); }

/* Drops mexecd's higher priority, its protection from the OOM killer and its keyring, which a job must not inherit. */
static void leave_privileges(void) {
  setpriority(PRIO_PROCESS, 0, 0);
  write_file("/proc/self/oom_score_adj", "0");
  process_leave_keyring();
}

/* Applies the client's resource limits and priority. It runs as the user, so that the client cannot exceed this node's limits. */
static void take_limits(const struct process *process) {
  for (uint32_t i = 0; i < process->limit_count; i++) {
    const __rlimit_resource_t resource = (__rlimit_resource_t)process->limits[i].resource;
    /* A job keeps this node's limit on locked memory. RDMA needs far more than the 8 MiB that a login on the head usually has. */
    if (resource == RLIMIT_MEMLOCK) continue;
    struct rlimit limit = {process->limits[i].soft, process->limits[i].hard}, now;
    if (getrlimit(resource, &now) != 0 || setrlimit(resource, &limit) == 0) continue;
    if (limit.rlim_max > now.rlim_max) limit.rlim_max = now.rlim_max;
    if (limit.rlim_cur > limit.rlim_max) limit.rlim_cur = limit.rlim_max;
    setrlimit(resource, &limit);
  }
  setpriority(PRIO_PROCESS, 0, process->nice);
  umask(process->file_mask & 0777);
}

static void take_signals(const struct process *process) {
  for (int i = 1; i < 65; i++) {
    if (i == SIGKILL || i == SIGSTOP) continue;
    signal(i, process->ignored >> (i - 1) & 1 ? SIG_IGN : SIG_DFL);
  }
  /* Uses the raw system call, because the mask is a u64 as in the kernel, and libc's sigset_t is larger. */
  syscall(SYS_rt_sigprocmask, SIG_SETMASK, &process->blocked, NULL, sizeof process->blocked);
}

static const char *variable(const struct process *process, const char *name) {
  const size_t length = strlen(name);
  for (char **entry = process->environment; *entry != NULL; entry++)
    if (strncmp(*entry, name, length) == 0 && (*entry)[length] == '=') return *entry + length + 1;
  return NULL;
}

/* Runs a script that has no #! line with /bin/sh, as shells and execvp(3) do. */
static void execute_file(const struct process *process, const char *file) {
  execve(file, process->arguments, process->environment);
  if (errno != ENOEXEC) return;
  size_t count = 1;
  while (process->arguments[count] != NULL) count++;
  const char **arguments = must(calloc(count + 2, sizeof *arguments));
  arguments[0] = "/bin/sh";
  arguments[1] = file;
  memcpy(arguments + 2, process->arguments + 1, (count - 1) * sizeof *arguments);
  execve("/bin/sh", (char **)arguments, process->environment);
}

/* Searches for the program in the job's PATH, not in mexecd's. */
static void execute(const struct process *process) {
  const char *name = process->arguments[0];
  if (strchr(name, '/') != NULL) {
    execute_file(process, name);
    return;
  }
  const char *path = variable(process, "PATH");
  if (path == NULL) path = "/usr/local/bin:/usr/bin:/bin";
  int found = ENOENT;
  for (const char *end = path; end != NULL; path = end + 1) {
    end = strchr(path, ':');
    const size_t length = end == NULL ? strlen(path) : (size_t)(end - path);
    char file[PATH_MAX];
    const int wrote = snprintf(file, sizeof file, "%.*s%s%s", (int)length, path, length == 0 ? "" : "/", name);
    if (wrote > 0 && (size_t)wrote < sizeof file) {
      execute_file(process, file);
      if (errno != ENOENT && errno != ENOTDIR && errno != EACCES) return;
      if (errno == EACCES) found = EACCES;
    }
    if (end == NULL) break;
  }
  errno = found;
}

static void open_output(const struct process *process) {
  const int file = open(process->output, O_WRONLY | O_CREAT | O_APPEND, 0666);
  if (file < 0) give_up(255, "cannot write %s", process->output);
  if (process->reports_start) start_errors = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 3);
  dup2(file, STDOUT_FILENO);
  dup2(file, STDERR_FILENO);
  if (file > STDERR_FILENO) close(file);
}

_Noreturn void process_become(const struct process *process, const struct owner *owner, const int streams[3]) {
  setsid();
  take_streams(process, streams);
  if (process->gate != 0) process_pass_gate(3);
  leave_privileges();
  take_identity(owner);
  /* Links the user's keyring into the session keyring, as a login does, so that the job can use the user's keys. */
  syscall(SYS_keyctl, KEYCTL_LINK, KEY_SPEC_USER_KEYRING, KEY_SPEC_SESSION_KEYRING);
  take_limits(process);
  if (chdir(process->directory) != 0) give_up(255, "cannot change directory to %s", process->directory);
  if (process->output[0] != '\0') open_output(process);
  if ((process->flags & PROCESS_TTY) && !terminal_leader_fork()) give_up(255, "cannot start a process");
  take_signals(process);
  execute(process);
  give_up(errno == ENOENT ? 127 : 126, "cannot run %s", process->arguments[0]);
}
