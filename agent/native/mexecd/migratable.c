#define _GNU_SOURCE
#include "migratable.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/sched.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "control.h"
#include "../mexec-init/job-init.h"
#include "../mexec-init/namespaces.h"

#define RESTORE_ARGUMENTS_MOST 64

static struct migratable *all;
static const struct owner root;

static struct migratable *attach(struct job *job) {
  struct migratable *migratable = must(calloc(1, sizeof *migratable));
  migratable->job = job;
  migratable->status = migratable->gate = (struct endpoint){.place = PLACE_STATUS, .file = -1, .owner = job};
  migratable->release = -1;
  migratable->next = all;
  all = job->migratable = migratable;
  return migratable;
}

static void close_gate(struct migratable *migratable) {
  close_endpoint(&migratable->gate);
  if (migratable->release >= 0) close(migratable->release);
  migratable->release = -1;
}

void migratable_free(struct job *job) {
  struct migratable **place = &all;
  while (*place != job->migratable) place = &(*place)->next;
  *place = job->migratable->next;
  close_endpoint(&job->migratable->status);
  close_gate(job->migratable);
  free(job->migratable);
}

/* Creates the status pipe as the job's fourth descriptor, and records the inodes of all four pipes. */
static bool add_status_pipe(struct migratable *migratable, int files[4]) {
  int ends[2];
  if (!job_make_pipe(ends, 1, &root)) return false;
  migratable->status.file = ends[0];
  files[3] = ends[1];
  watch(&migratable->status, EPOLLIN);
  for (int i = 0; i < 4; i++) {
    struct stat status;
    if (fstat(files[i], &status) == 0 && S_ISFIFO(status.st_mode)) migratable->inodes[i] = status.st_ino;
  }
  if (files[2] == files[1]) migratable->inodes[2] = 0;
  return true;
}

/* Closes mexecd's copies of the descriptors that were passed to the job. Returns `started` and preserves errno. */
static bool finish_start(struct job *job, const int files[4], bool started) {
  const int error = errno;
  job_close_streams(files);
  if (files[3] >= 0) close(files[3]);
  if (!started && job->group != NULL) group_return(job->group, 0);
  errno = error;
  return started;
}

static void tell_located(const struct job *job) {
  struct buffer words = {0};
  for (int i = 0; i < 4; i++) buffer_add64(&words, job->migratable->inodes[i]);
  group_add_path(job->group, &words);
  tell(FRAME_LOCATED, job->id, buffer_bytes(&words), words.length);
  free(words.data);
}

static void tell_running(const struct job *job) { tell32(FRAME_RUNNING, job->id, (uint32_t)job->migratable->init); }

/*
 * Opens a copy of this program that runs as the job's init process. The copy is deleted, because CRIU moves a deleted file along with the
 * job. So the job can also move to a node with another Provision release.
 * A memfd is not used, because CRIU 4.1 cannot restore a process that runs from a memfd.
 */
static int open_init_program(void) {
  static const char suffix[] = "-init-XXXXXX";
  char path[PATH_MAX] = "";
  const int original = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
  if (original < 0 || readlink("/proc/self/exe", path, sizeof path - sizeof suffix) < 0) return original;
  const int copy = mkostemp(strcat(path, suffix), O_CLOEXEC);
  if (copy < 0) return original;
  ssize_t copied;
  while ((copied = sendfile(copy, original, NULL, FRAME_LIMIT)) > 0) continue;
  const int program = copied == 0 && fchmod(copy, 0700) == 0 ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  unlink(path);
  close(copy);
  if (program < 0) return original;
  close(original);
  return program;
}

/* Renumbers `files` as descriptors first, first + 1 and so on, and closes all higher descriptors. */
static void arrange_files(const int *files, int count, int first) {
  int copies[9];
  for (int i = 0; i < count; i++) copies[i] = fcntl(files[i], F_DUPFD, first + count);
  for (int i = 0; i < count; i++)
    if (dup2(copies[i], first + i) < 0) _exit(255);
  process_close_files(first + count);
}

/* Replaces mexecd's /dev/null, because CRIU refuses a file that was opened in another mount namespace. */
static bool reopen_null_file(void) {
  const int file = open("/dev/null", O_RDWR | O_CLOEXEC);
  return file >= 0 && dup3(file, job_null_file(), O_CLOEXEC) >= 0;
}

/* Like fork(2). The child gets `pid` on the node too, unless that is taken, so that the kernel gives it to no process outside the job. */
static pid_t fork_command(pid_t pid) {
  const pid_t wanted[] = {pid, pid};
  struct clone_args arguments = {.exit_signal = SIGCHLD, .set_tid = (uintptr_t)wanted, .set_tid_size = 2};
  const pid_t child = (pid_t)syscall(SYS_clone3, &arguments, sizeof arguments);
  return child >= 0 ? child : fork();
}

static _Noreturn void become_init(const struct process *process, const struct owner *owner, const int files[4], pid_t first_pid, pid_t pid_max) {
  setsid();
  if (!namespace_copy_mounts() || !namespace_prepare(first_pid, pid_max) || !reopen_null_file()) {
    dprintf(files[2], "mexec: cannot give the job its own /proc: %s; omit --migratable\n", strerror(errno));
    _exit(255);
  }
  const int program = open_init_program();
  const pid_t command = fork_command(first_pid);
  if (command == 0) process_become(process, owner, files);
  if (command < 0 || program < 0 || chdir("/") != 0) _exit(255);
  const int kept[] = {files[3], program};
  arrange_files(kept, 2, INIT_STATUS_FILE);
  for (int file = 0; file <= STDERR_FILENO; file++) close(file);
  fcntl(INIT_STATUS_FILE + 1, F_SETFD, FD_CLOEXEC);
  char command_pid[16];
  snprintf(command_pid, sizeof command_pid, "%d", command);
  char *arguments[] = {"mexec-init", command_pid, process->flags & PROCESS_DETACHED ? INIT_DETACHED_ARGUMENT : NULL, NULL}, *environment[] = {NULL};
  fexecve(INIT_STATUS_FILE + 1, arguments, environment);
  _exit(255);
}

bool migratable_start(struct job *job, const struct process *process, const struct owner *owner, pid_t first_pid) {
  struct migratable *migratable = attach(job);
  int files[4] = {job_null_file(), job_null_file(), job_null_file(), -1};
  /* Block INIT_FORWARD_SIGNAL before the fork, so that init cannot miss it. For PID 1, the kernel discards it unless it is blocked. */
  sigset_t forwarded;
  sigemptyset(&forwarded);
  sigaddset(&forwarded, INIT_FORWARD_SIGNAL);
  sigprocmask(SIG_BLOCK, &forwarded, NULL);
  errno = ENOTTY;
  if (process->flags & PROCESS_TTY || !job_make_streams(job, process, owner, files) || !add_status_pipe(migratable, files) || (job->group = group_take()) == NULL)
    return finish_start(job, files, false);
  const pid_t pid_max = namespace_pid_max();
  /* The time namespace lets CRIU keep the job's monotonic clock running on a node with another uptime. */
  job->pid = migratable->init = job_fork(job->group, CLONE_NEWPID | CLONE_NEWTIME);
  if (job->pid == 0) become_init(process, owner, files, first_pid, pid_max);
  if (job->pid < 0) return finish_start(job, files, false);
  tell_located(job);
  tell_running(job);
  return finish_start(job, files, true);
}

/* Reads CRIU's arguments from a RESTORE payload. Returns the offset after them, or 0 if they are malformed. */
static size_t take_arguments(uint8_t *payload, size_t length, char **arguments) {
  const uint32_t count = length < 12 ? 0 : read32(payload + 8);
  if (count == 0 || count > RESTORE_ARGUMENTS_MOST) return 0;
  size_t at = 12;
  for (uint32_t i = 0; i < count; i++) {
    const uint8_t *end = memchr(payload + at, 0, length - at);
    if (end == NULL) return 0;
    arguments[i] = (char *)payload + at;
    at = (size_t)(end - payload) + 1;
  }
  return at;
}

/* Execs CRIU with the job's four pipes as descriptors 3 to 6. `release` becomes descriptor 0 and `gate` becomes descriptor 7. CRIU's
 * action script writes init's PID to `gate`, then waits for a line from `release`. */
static _Noreturn void become_criu(char **arguments, int release, int gate, const int files[4], int files_gate) {
  const int all_files[] = {release, job_null_file(), job_null_file(), files[0], files[1], files[2], files[3], gate, files_gate};
  char *environment[] = {"PATH=/usr/sbin:/usr/bin:/sbin:/bin", NULL};
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, NULL);
  setsid();
  arrange_files(all_files, files_gate != 0 ? 9 : 8, 0);
  if (files_gate != 0) process_pass_gate(8);
  /* Leave the agent's kernel keyring first. CRIU does not restore keyrings, so the restored job would inherit this one. */
  process_leave_keyring();
  execve(arguments[0], arguments, environment);
  _exit(127);
}

bool migratable_restore(struct job *job, uint8_t *payload, size_t length, int files_gate) {
  struct migratable *migratable = attach(job);
  migratable->restoring = migratable->held = true;
  char *arguments[RESTORE_ARGUMENTS_MOST + 1] = {NULL};
  const size_t at = take_arguments(payload, length, arguments);
  errno = EBADMSG;
  if (at == 0) return false;
  const struct owner owner = {.uid = read32(payload), .gid = read32(payload + 4)};
  int files[4] = {job_null_file(), job_null_file(), job_null_file(), -1}, gate[2], release[2];
  if (!snapshot_load(job, payload + at, length - at, &owner, files) || !add_status_pipe(migratable, files) ||
      (job->group = group_take()) == NULL || !job_make_pipe(gate, 1, &root))
    return finish_start(job, files, false);
  migratable->gate.file = gate[0];
  watch(&migratable->gate, EPOLLIN);
  if (job_make_pipe(release, 0, &root)) {
    migratable->release = release[1];
    job->pid = job_fork(job->group, 0);
    if (job->pid == 0) become_criu(arguments, release[0], gate[1], files, files_gate);
    close(release[0]);
  }
  close(gate[1]);
  if (job->pid > 0) tell_located(job);
  return finish_start(job, files, job->pid > 0);
}

static void hold_streams(struct job *job) {
  struct buffer snapshot = {0};
  struct pollfd report = {.fd = job->migratable->status.file, .events = POLLIN};
  /* An empty snapshot reports a failure. A job with a refused write stays, because its exit status must show that. */
  const bool movable = !job->reaped && job->files.gate < 0 && !job->files.failed;
  if (movable && poll(&report, 1, 0) == 0 && snapshot_take(job, &snapshot)) {
    job->migratable->held = true;
    watch(&job->in, 0);
    watch(&job->out[0], 0);
    watch(&job->out[1], 0);
  } else snapshot.length = 0;
  tell(FRAME_SNAPSHOT, job->id, buffer_bytes(&snapshot), snapshot.length);
  free(snapshot.data);
}

void migratable_hold(struct job *job) {
  if (job->reaped) hold_streams(job);
  else job_files_flush(job, hold_streams);
}

void migratable_resume(struct job *job) {
  struct migratable *migratable = job->migratable;
  /* The move can end during the flush for a HOLD frame. */
  if (!job->ended) sync_cancel(&job->files.flush);
  if (!migratable->held) return;
  migratable->held = false;
  /* Let CRIU continue. A write error is ignored because it means that CRIU has exited, which is reported separately. */
  if (migratable->release >= 0 && write(migratable->release, "\n", 1) < 0) errno = 0;
  close_gate(migratable);
  for (int i = 0; i < 2; i++)
    if (job->credit[i] > 0) watch(&job->out[i], EPOLLIN);
  job_write_input(job);
}

void migratable_signal(const struct job *job, int number) {
  if (job->migratable->init > 0) sigqueue(job->migratable->init, INIT_FORWARD_SIGNAL, (union sigval){.sival_int = number});
}

static const struct command_end no_end;

static struct command_end command_exited(struct job *job, int status, const struct rusage *usage) {
  close_endpoint(&job->migratable->status);
  close_gate(job->migratable);
  migratable_resume(job);
  return (struct command_end){.job = job, .status = status, .usage = *usage};
}

/* Returns how the command ended, if the job's init process has reported that. */
static struct command_end read_status(struct job *job) {
  struct endpoint *status = &job->migratable->status;
  struct init_report report;
  const ssize_t got = status->file < 0 ? -1 : read(status->file, &report, sizeof report);
  if (got == 0) close_endpoint(status);
  if (got != sizeof report) return no_end;
  const enum killed killed = (enum killed)(report.wait_status >> INIT_KILLED_SHIFT);
  if (leftovers_notice(killed) != NULL) job->left.killed = killed;
  const struct rusage usage = {
      .ru_utime = {(time_t)(report.cpu_microseconds / 1000000), (suseconds_t)(report.cpu_microseconds % 1000000)},
      .ru_maxrss = (long)report.resident_kib};
  return command_exited(job, (int)report.wait_status, &usage);
}

static void read_gate(struct migratable *migratable) {
  char line[16] = "";
  if (migratable->gate.file < 0 || read(migratable->gate.file, line, sizeof line - 1) < 0) return;
  watch(&migratable->gate, 0);
  if (migratable->init > 0 || atoi(line) <= 1) return;
  migratable->init = atoi(line);
  tell(FRAME_RESTORED, migratable->job->id, NULL, 0);
}

struct command_end migratable_poll(void) {
  for (struct migratable *each = all; each != NULL; each = each->next) {
    read_gate(each);
    const struct command_end reported = read_status(each->job);
    if (reported.job != NULL) return reported;
  }
  return no_end;
}

struct command_end migratable_reaped(struct job *job, int status, const struct rusage *usage) {
  struct migratable *migratable = job->migratable;
  const struct command_end reported = read_status(job);
  if (reported.job != NULL) return reported;
  /* The job's init process exited without reporting a status. So init was killed, and the kernel has killed the command too. */
  if (!migratable->restoring) return command_exited(job, status, usage);
  if (status == 0 && migratable->init > 0) {
    /* The restore has succeeded. Wait for the job's init from now on, which became mexecd's child when CRIU exited. */
    migratable->restoring = false;
    job->pid = migratable->init;
    tell_running(job);
    return no_end;
  }
  if (job->killed && !migratable->held) return command_exited(job, SIGKILL, usage);
  return (struct command_end){.job = job, .error = WIFSIGNALED(status) ? "criu restore was killed by a signal" : "criu restore failed"};
}
