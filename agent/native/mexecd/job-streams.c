/* Relays a job's input and output, with credit-based flow control in both directions. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "control.h"
#include "job.h"

void job_close_input(struct job *job) {
  const int pipe_file = job->in.file >= 0 ? job->in.file : job->rest;
  int in_pipe = 0;
  if (pipe_file < 0) return;
  if (!job->terminal && ioctl(pipe_file, FIONREAD, &in_pipe) == 0) job->consumed -= (uint64_t)in_pipe;
  if (job->rest >= 0) close(job->rest);
  job->rest = -1;
  buffer_take(&job->input, job->input.length);
  close_endpoint(&job->in);
}

void job_input_refused(struct job *job) {
  job_close_input(job);
  tell(FRAME_STDIN_CLOSED, job->id, NULL, 0);
}

static void grant_input(struct job *job, size_t bytes) {
  job->taken += (uint32_t)bytes;
  if (job->taken < WINDOW_BYTES / 4) return;
  tell32(FRAME_STDIN_GRANT, job->id, job->taken);
  job->taken = 0;
}

/* Returns true while the job has not read its first input, of which the client waits to learn. */
static bool awaits_first_read(struct job *job) {
  int unread = 0;
  if (!job->reports_read || job->consumed == 0 || job->input_ends) return false;
  if (ioctl(job->in.file, FIONREAD, &unread) == 0 && unread > 0 && fcntl(job->in.file, F_GETPIPE_SZ) <= getpagesize()) return true;
  job->reports_read = false;
  if (fcntl(job->in.file, F_GETPIPE_SZ) < (int)CHUNK) fcntl(job->in.file, F_SETPIPE_SZ, CHUNK);
  tell32(FRAME_STDIN_GRANT, job->id, 0);
  return false;
}

void job_write_input(struct job *job) {
  while (job->input.length > 0 && job->in.file >= 0) {
    const ssize_t wrote = write(job->in.file, buffer_bytes(&job->input), job->input.length);
    if (wrote < 0 && errno == EINTR) continue;
    if (wrote < 0 && errno == EAGAIN) break;
    if (wrote < 0) {
      job_input_refused(job);
      return;
    }
    buffer_take(&job->input, (size_t)wrote);
    job->consumed += (uint64_t)wrote;
    grant_input(job, (size_t)wrote);
  }
  if (job->in.file < 0) return;
  if (job->input.length > 0 || awaits_first_read(job)) {
    watch(&job->in, EPOLLOUT);
  } else if (job->input_ends && !job->terminal) {
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", job->in.file);
    job->rest = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    close_endpoint(&job->in);
  } else {
    /* Watch only for the job closing its stdin. epoll reports that as EPOLLERR even if no event is requested. */
    watch(&job->in, job->terminal ? 0 : EPOLLET);
  }
}

void job_end_input(struct job *job) {
  static const uint8_t end_of_file = 4; /* Ctrl-D, the terminal's default end-of-file character (VEOF) */
  if (job->input_ends) return;
  job->input_ends = true;
  if (job->terminal) buffer_add(&job->input, &end_of_file, 1);
  job_write_input(job);
}

bool job_read_output(struct job *job, int stream) {
  struct endpoint *out = &job->out[stream];
  const ssize_t got = tell_from(out->file, job->credit[stream], stream == 0 ? FRAME_STDOUT : FRAME_STDERR, job->id);
  if (got < 0 && (errno == EINTR || errno == EAGAIN)) return true;
  if (got <= 0) {
    /* Errors count as end of output too, because a terminal returns EIO instead of 0. */
    close_endpoint(out);
    return false;
  }
  job->credit[stream] -= (uint32_t)got;
  if (job->credit[stream] == 0) watch(out, 0);
  return true;
}

void job_resize(const struct job *job, const uint8_t *payload, size_t length) {
  if (length != 8 || !job->terminal || job->out[0].file < 0) return;
  const struct winsize size = {read16(payload), read16(payload + 2), read16(payload + 4), read16(payload + 6)};
  ioctl(job->out[0].file, TIOCSWINSZ, &size);
}

void job_grant_output(struct job *job, const uint8_t *payload, size_t length) {
  if (length != 5 || payload[0] < 1 || payload[0] > 2) return;
  const int stream = payload[0] - 1;
  const uint32_t more = read32(payload + 1);
  if (more > WINDOW_BYTES - job->credit[stream]) return;
  job->credit[stream] += more;
  watch(&job->out[stream], EPOLLIN);
}
