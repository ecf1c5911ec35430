/*
 * Leaves the input in a pipe until the command reads it. In `list | while read x; do mexec job $x; done`, reading ahead would otherwise
 * take the rest of the list. mexec sends a copy of the first bytes, and removes them from the pipe when mexecd reports that the job has
 * read them. From then on, it reads ahead.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "run.h"
#include "terminal.h"

bool run_can_peek(void) {
  char name[8] = "";
  struct stat status;
  /* A named pipe often feeds several workers at once, which would each get the same bytes. */
  return fstat(STDIN_FILENO, &status) == 0 && S_ISFIFO(status.st_mode) && readlink("/proc/self/fd/0", name, 5) == 5 && strcmp(name, "pipe:") == 0;
}

bool run_peek_input(struct run *run) {
  int ends[2];
  run->may_peek = false;
  if (pipe2(ends, O_CLOEXEC) != 0) return false;
  const ssize_t copied = tee(STDIN_FILENO, ends[1], sizeof run->peeked, SPLICE_F_NONBLOCK);
  run->may_peek = copied < 0 && (errno == EAGAIN || errno == EINTR);
  if (copied > 0 && read(ends[0], run->peeked, (size_t)copied) == copied) {
    run->peeked_length = (size_t)copied;
    run->input_credit -= (uint32_t)copied;
    add_frame(&run->to_agent, FRAME_STDIN, run->peeked, (size_t)copied);
  }
  close(ends[0]);
  close(ends[1]);
  return run->may_peek || run->peeked_length > 0;
}

void run_consume_peeked(struct run *run, uint64_t count) {
  char bytes[sizeof run->peeked];
  int waiting = 0;
  const size_t length = count < run->peeked_length ? (size_t)count : run->peeked_length;
  run->peeked_length = 0;
  run->input_sent += length;
  if (length == 0) return;
  ioctl(STDIN_FILENO, FIONREAD, &waiting);
  if ((size_t)waiting >= length && read(STDIN_FILENO, bytes, length) == (ssize_t)length && memcmp(bytes, run->peeked, length) == 0) return;
  say("another process has read the same standard input; give each job a pipe of its own, or use a named pipe");
  run->write_failed = true;
}
