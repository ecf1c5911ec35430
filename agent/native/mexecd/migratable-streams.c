/*
 * Saves and restores the streams of a job that moves to another node, because CRIU does not restore pipes that lead out of the job.
 * Snapshot format: u8 input_ends, u32 taken, u32 credit[0], u32 credit[1], u64 consumed (all from struct job); for each stream, u8
 * pipe_state, u32 capacity, u32 n, n bytes from the pipe; then the input that has not been written yet.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "migratable.h"

enum pipe_state { PIPE_NONE, PIPE_OPEN, PIPE_CLOSED };

#define HEAD_BYTES 21u
#define PIPE_HEAD_BYTES 9u
/* Largest pipe capacity that can be saved (the default of fs.pipe-max-size), so that a snapshot stays below FRAME_LIMIT. */
#define CAPACITY_MOST (1 << 20)

/* Appends the pipe's capacity, length and content to the snapshot. tee(2) leaves the content in the pipe, in case the move fails. */
static bool copy_pipe(int file, struct buffer *snapshot) {
  char path[32];
  int copy[2];
  snprintf(path, sizeof path, "/proc/self/fd/%d", file);
  const int capacity = fcntl(file, F_GETPIPE_SZ);
  if (capacity < 0 || capacity > CAPACITY_MOST || pipe2(copy, O_CLOEXEC | O_NONBLOCK) != 0) return false;
  const int reader = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  bool copied = reader >= 0 && fcntl(copy[1], F_SETPIPE_SZ, capacity) >= 0;
  const ssize_t teed = copied ? tee(reader, copy[1], (size_t)capacity, SPLICE_F_NONBLOCK) : 0;
  copied = copied && (teed >= 0 || errno == EAGAIN);
  const size_t length = teed > 0 ? (size_t)teed : 0;
  buffer_add32(snapshot, (uint32_t)capacity);
  buffer_add32(snapshot, (uint32_t)length);
  buffer_reserve(snapshot, length);
  copied = copied && (length == 0 || read(copy[0], buffer_bytes(snapshot) + snapshot->length, length) == teed);
  snapshot->length += length;
  if (reader >= 0) close(reader);
  close(copy[0]);
  close(copy[1]);
  return copied;
}

bool snapshot_take(const struct job *job, struct buffer *snapshot) {
  const int files[3] = {job->in.file >= 0 ? job->in.file : job->rest, job->out[0].file, job->out[1].file};
  buffer_add8(snapshot, job->input_ends);
  buffer_add32(snapshot, job->taken);
  buffer_add32(snapshot, job->credit[0]);
  buffer_add32(snapshot, job->credit[1]);
  buffer_add64(snapshot, job->consumed);
  for (int i = 0; i < 3; i++) {
    buffer_add8(snapshot, files[i] >= 0 ? PIPE_OPEN : job->migratable->inodes[i] != 0 ? PIPE_CLOSED : PIPE_NONE);
    if (files[i] < 0) buffer_add64(snapshot, 0);
    else if (!copy_pipe(files[i], snapshot)) return false;
  }
  buffer_add(snapshot, buffer_bytes(&job->input), job->input.length);
  return true;
}

static bool fill_pipe(int writer, uint32_t capacity, const uint8_t *bytes, uint32_t length) {
  errno = EBADMSG;
  if (capacity > CAPACITY_MOST || length > capacity) return false;
  return fcntl(writer, F_SETPIPE_SZ, (int)capacity) >= 0 && (length == 0 || write(writer, bytes, length) == (ssize_t)length);
}

bool snapshot_load(struct job *job, const uint8_t *snapshot, size_t length, const struct owner *owner, int streams[3]) {
  errno = EBADMSG;
  if (length < HEAD_BYTES || read32(snapshot + 5) > WINDOW_BYTES || read32(snapshot + 9) > WINDOW_BYTES) return false;
  job->input_ends = snapshot[0] != 0;
  job->taken = read32(snapshot + 1);
  job->credit[0] = read32(snapshot + 5);
  job->credit[1] = read32(snapshot + 9);
  job->consumed = read64(snapshot + 13);
  size_t at = HEAD_BYTES;
  for (int i = 0; i < 3; i++) {
    errno = EBADMSG;
    if (length - at < PIPE_HEAD_BYTES) return false;
    const uint8_t state = snapshot[at], *content = snapshot + at + PIPE_HEAD_BYTES;
    const uint32_t capacity = read32(snapshot + at + 1), filled = read32(snapshot + at + 5);
    if (length - at - PIPE_HEAD_BYTES < filled) return false;
    at += PIPE_HEAD_BYTES + filled;
    if (state == PIPE_NONE) continue;
    const int of_job = i == 0 ? 0 : 1;
    struct endpoint *ours = i == 0 ? &job->in : &job->out[i - 1];
    int ends[2];
    if (!job_make_pipe(ends, of_job, owner)) return false;
    streams[i] = ends[of_job];
    ours->file = ends[1 - of_job];
    if (state != PIPE_OPEN) close_endpoint(ours);
    else if (!fill_pipe(ends[1], capacity, content, filled)) return false;
  }
  buffer_add(&job->input, snapshot + at, length - at);
  return true;
}
