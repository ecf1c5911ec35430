/* Starts a job: creates its streams and forks its process into a control group. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/sched.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "job-cpus.h"
#include "job.h"
#include "jobs.h"

static int nothing_file;

bool jobs_begin(void) {
  nothing_file = open("/dev/null", O_RDWR | O_CLOEXEC);
  return nothing_file >= 0;
}

int job_null_file(void) { return nothing_file; }

/* Creates a pipe owned by the user, so that the job can reopen it, e.g. as /dev/stdout. Returns false with errno set on failure. */
bool job_make_pipe(int ends[2], int of_job, const struct owner *owner) {
  if (pipe2(ends, O_CLOEXEC) != 0) return false;
  const int ours = ends[1 - of_job];
  if (fcntl(ours, F_SETFL, O_NONBLOCK) == 0 && fchown(ends[of_job], owner->uid, owner->gid) == 0) return true;
  const int error = errno;
  close(ends[0]);
  close(ends[1]);
  errno = error;
  return false;
}

static bool make_terminal(struct job *job, const struct process *process, const struct owner *owner, int streams[3]) {
  const int master = open("/dev/ptmx", O_RDWR | O_NOCTTY | O_CLOEXEC | O_NONBLOCK);
  if (master < 0) return false;
  int locked = 0, slave = -1;
  if (ioctl(master, TIOCSPTLCK, &locked) == 0) slave = ioctl(master, TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC);
  const int input = slave < 0 ? -1 : fcntl(master, F_DUPFD_CLOEXEC, 3);
  if (input < 0 || fchown(slave, owner->uid, (gid_t)-1) != 0) {
    const int error = errno;
    close(master);
    if (slave >= 0) close(slave);
    if (input >= 0) close(input);
    errno = error;
    return false;
  }
  if (fchmod(slave, 0620) != 0) errno = 0;
  process_set_terminal(process, slave);
  job->terminal = true;
  job->in.file = input;
  job->out[0].file = master;
  streams[0] = streams[1] = streams[2] = slave;
  return true;
}

bool job_make_streams(struct job *job, const struct process *process, const struct owner *owner, int streams[3]) {
  if (process->flags & PROCESS_TTY) return make_terminal(job, process, owner, streams);
  int ends[2];
  if (!(process->flags & (PROCESS_STDIN_NULL | PROCESS_DETACHED))) {
    if (!job_make_pipe(ends, 0, owner)) return false;
    streams[0] = ends[0];
    job->in.file = ends[1];
    /* A pipe of one page becomes writable only when it is empty. */
    job->reports_read = process->flags & PROCESS_STDIN_PEEKED;
    if (job->reports_read) fcntl(ends[1], F_SETPIPE_SZ, PEEK_BYTES);
  }
  for (int i = 0; i < 2; i++) {
    const uint8_t null = i == 0 ? PROCESS_STDOUT_NULL : PROCESS_STDERR_NULL;
    if ((process->flags & (null | PROCESS_DETACHED)) && !(i == 1 && process->reports_start)) continue;
    if (i == 1 && (process->flags & PROCESS_STDERR_TO_STDOUT)) {
      streams[2] = streams[1];
      continue;
    }
    if (!job_make_pipe(ends, 1, owner)) return false;
    streams[i + 1] = ends[1];
    job->out[i].file = ends[0];
  }
  return true;
}

void job_close_streams(const int streams[3]) {
  for (int i = 0; i < 3; i++) {
    bool shared = streams[i] == nothing_file;
    for (int k = 0; k < i; k++) shared = shared || streams[k] == streams[i];
    if (!shared) close(streams[i]);
  }
}

/* Forks and then moves the child into the cgroup, because Linux before 5.7 cannot do both at once. The child waits for the move, so that
 * every process it starts is in the cgroup too. */
static pid_t fork_and_move(const struct group *group, uint64_t flags) {
  int gate[2];
  char go;
  if (pipe2(gate, O_CLOEXEC) != 0) return -1;
  /* CLONE_NEWTIME is removed because clone(2), unlike clone3, does not support it. */
  const pid_t pid = (pid_t)syscall(SYS_clone, (flags & ~(uint64_t)CLONE_NEWTIME) | SIGCHLD, NULL, NULL, NULL, NULL);
  const bool moved = pid > 0 && group_add_process(group, pid) && write(gate[1], "", 1) == 1;
  const int error = errno;
  close(gate[1]);
  if (pid == 0 && read(gate[0], &go, 1) != 1) _exit(255);
  close(gate[0]);
  errno = error;
  return pid == 0 || moved ? pid : -1;
}

pid_t job_fork(const struct group *group, uint64_t flags) {
  struct clone_args arguments = {
      .flags = CLONE_INTO_CGROUP | flags, .exit_signal = SIGCHLD, .cgroup = (uint64_t)group->directory};
  pid_t pid = (pid_t)syscall(SYS_clone3, &arguments, sizeof arguments);
  /* Fall back on old kernels. Linux 5.3 to 5.6 have clone3, but return E2BIG because they do not know the `cgroup` field. */
  if (pid < 0 && (errno == ENOSYS || errno == E2BIG)) pid = fork_and_move(group, flags);
  if (pid == 0) job_cpus_take();
  return pid;
}

/* Does not use vfork, because mexecd would then hang if the job's working directory is on an unresponsive file server. */
bool job_start(struct job *job, const struct process *process, const struct owner *owner) {
  int streams[3] = {nothing_file, nothing_file, nothing_file};
  bool made = job_make_streams(job, process, owner, streams) && (job->group = group_take()) != NULL;
  if (made) {
    job->pid = job_fork(job->group, 0);
    if (job->pid == 0) process_become(process, owner, streams);
    made = job->pid > 0;
  }
  const int error = errno;
  job_close_streams(streams);
  if (!made && job->group != NULL) group_return(job->group, 0);
  errno = error;
  return made;
}
