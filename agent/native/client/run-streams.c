/* Copies data between mexec's standard streams and the agent's socket. Flow control limits how much data is in transit. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "run.h"
#include "terminal.h"

bool run_is_null_device(int file) {
  struct stat status;
  return fstat(file, &status) == 0 && S_ISCHR(status.st_mode) && status.st_rdev == makedev(1, 3);
}

void run_flush(struct run *run) {
  while (run->to_agent.length > 0) {
    const ssize_t wrote = send(run->socket, buffer_bytes(&run->to_agent), run->to_agent.length, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (wrote < 0 && errno == EINTR) continue;
    if (wrote < 0) return; /* run_read_agent detects a broken connection */
    buffer_take(&run->to_agent, (size_t)wrote);
  }
}

/* Returns how many bytes can be written without blocking. A blocked write would delay signals and the other output stream. */
static size_t writable(int file, size_t wanted) {
  struct stat status;
  int waiting = 0;
  if (fstat(file, &status) != 0 || S_ISREG(status.st_mode) || S_ISBLK(status.st_mode)) return wanted;
  if (S_ISFIFO(status.st_mode) && ioctl(file, FIONREAD, &waiting) == 0 && waiting == 0) {
    const int size = fcntl(file, F_GETPIPE_SZ);
    if (size > 0) return wanted < (size_t)size ? wanted : (size_t)size;
  }
  return wanted < PIPE_BUF ? wanted : PIPE_BUF;
}

static void tell_closed(struct run *run, int stream) {
  const uint8_t byte = (uint8_t)(stream + 1);
  add_frame(&run->to_agent, FRAME_CLOSED, &byte, 1);
}

void run_begin_outputs(struct run *run) {
  for (int i = 0; i < 2; i++) {
    run->out[i].ungranted = 0;
    if (run->out[i].closed) tell_closed(run, i);
  }
}

static void output_failed(struct run *run, int stream) {
  struct output *out = &run->out[stream];
  /* The command learns of EPIPE through SIGPIPE. It never learns of other write errors, so mexec must fail in its place. */
  if (errno != EPIPE) {
    run->write_failed = true;
    run->loss->output_error = errno;
    if (stream == 0) say("cannot write standard output: %s", strerror(errno));
  }
  out->closed = true;
  buffer_take(&out->pending, out->pending.length);
  tell_closed(run, stream);
}

void run_write_output(struct run *run, int stream) {
  struct output *out = &run->out[stream];
  if (out->closed || out->pending.length == 0) return;
  ssize_t wrote = send(out->file, buffer_bytes(&out->pending), out->pending.length, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (wrote < 0 && errno == ENOTSOCK) wrote = write(out->file, buffer_bytes(&out->pending), writable(out->file, out->pending.length));
  if (wrote < 0 && (errno == EINTR || errno == EAGAIN)) return;
  if (wrote < 0) {
    output_failed(run, stream);
    return;
  }
  buffer_take(&out->pending, (size_t)wrote);
  out->ungranted += (uint32_t)wrote;
  if (out->ungranted < WINDOW_BYTES / 4) return;
  struct buffer words = {0};
  buffer_add8(&words, (uint8_t)(stream + 1));
  buffer_add32(&words, out->ungranted);
  add_frame(&run->to_agent, FRAME_GRANT, buffer_bytes(&words), words.length);
  free(words.data);
  out->ungranted = 0;
}

static void end_input(struct run *run) {
  run->input_open = false;
  add_frame(&run->to_agent, FRAME_STDIN_END, NULL, 0);
}

void run_read_input(struct run *run) {
  static uint8_t bytes[CHUNK];
  if (run->may_peek && run_peek_input(run)) return;
  const ssize_t got = read(STDIN_FILENO, bytes, run->input_credit < CHUNK ? run->input_credit : CHUNK);
  /* Try again later. A terminal returns EIO if mexec has just been moved to the background. */
  if (got < 0 && (errno == EINTR || errno == EAGAIN || (errno == EIO && run->input_is_terminal && !terminal_is_ours()))) return;
  if (got <= 0) {
    end_input(run);
    return;
  }
  run->input_credit -= (uint32_t)got;
  run->input_sent += (uint64_t)got;
  add_frame(&run->to_agent, FRAME_STDIN, bytes, (size_t)got);
}

bool run_wants_input(const struct run *run) {
  return run->started && run->input_open && run->peeked_length == 0 && run->input_credit > 0 && run->to_agent.length < 4 * CHUNK;
}

void run_give_back_input(const struct run *run, uint64_t consumed) {
  if (!run->input_seekable || consumed >= run->input_sent) return;
  lseek(STDIN_FILENO, run->input_start + (off_t)consumed, SEEK_SET);
}

void run_take_output(struct run *run, int stream, const uint8_t *payload, size_t length) {
  struct output *out = &run->out[stream];
  if (out->closed) return;
  const bool first = out->pending.length == 0;
  buffer_add(&out->pending, payload, length);
  if (!first) return;
  struct pollfd ready = {.fd = out->file, .events = POLLOUT};
  if (poll(&ready, 1, 0) > 0) run_write_output(run, stream);
}

void run_look_at_input(struct run *run) {
  run->input_is_terminal = isatty(STDIN_FILENO);
  run->input_null = run->options->no_stdin || run->options->detach || fcntl(STDIN_FILENO, F_GETFD) < 0 || run_is_null_device(STDIN_FILENO);
  run->input_open = !run->input_null;
  run->input_is_pipe = run->input_open && run_can_peek();
  run->input_start = lseek(STDIN_FILENO, 0, SEEK_CUR);
  run->input_seekable = run->input_open && run->input_start >= 0 && !run->input_is_terminal;
}
