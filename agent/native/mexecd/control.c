#define _GNU_SOURCE
#include "control.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "endpoint.h"

/* When more than this is queued for the agent, mexecd stops reading from jobs and clients until the agent catches up. */
#define BEHIND_BYTES (4u << 20)
/* Size of the largest frame, SPAWN: three u32 fields, the groups and a PROCESS payload. */
#define SPAWN_LIMIT (12u + 4u * GROUPS_MOST + FRAME_LIMIT)

static struct endpoint control = {.place = PLACE_CONTROL};
static struct buffer to_agent, from_agent;

void control_begin(int file) {
  control.file = file;
  buffer_take(&to_agent, to_agent.length);
  buffer_take(&from_agent, from_agent.length);
  fcntl(control.file, F_SETFD, FD_CLOEXEC);
  fcntl(control.file, F_SETFL, O_NONBLOCK);
}

void control_end(void) { close_endpoint(&control); }

void tell(enum frame type, uint32_t stream, const void *payload, size_t length) {
  add_mux_frame(&to_agent, type, stream, payload, length);
}

void tell32(enum frame type, uint32_t stream, uint32_t value) {
  const uint8_t bytes[4] = {(uint8_t)value, (uint8_t)(value >> 8), (uint8_t)(value >> 16), (uint8_t)(value >> 24)};
  tell(type, stream, bytes, sizeof bytes);
}

ssize_t tell_from(int file, size_t most, enum frame type, uint32_t stream) {
  const size_t before = to_agent.length;
  buffer_reserve(&to_agent, MUX_HEADER_BYTES + CHUNK);
  tell(type, stream, NULL, 0);
  const ssize_t got = read(file, buffer_bytes(&to_agent) + to_agent.length, most < CHUNK ? most : CHUNK);
  if (got <= 0) {
    to_agent.length = before;
    return got;
  }
  to_agent.length += (size_t)got;
  uint8_t *header = buffer_bytes(&to_agent) + before;
  header[0] = (uint8_t)got;
  header[1] = (uint8_t)(got >> 8);
  header[2] = (uint8_t)(got >> 16);
  return got;
}

bool control_flush(void) {
  if (control.file < 0) buffer_take(&to_agent, to_agent.length);
  while (to_agent.length > 0) {
    const ssize_t wrote = send(control.file, buffer_bytes(&to_agent), to_agent.length, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (wrote < 0 && errno == EINTR) continue;
    if (wrote < 0 && errno == EAGAIN) break;
    if (wrote < 0) return false;
    buffer_take(&to_agent, (size_t)wrote);
  }
  watch(&control, EPOLLIN | (to_agent.length > 0 ? EPOLLOUT : 0u));
  return true;
}

bool control_is_behind(void) { return to_agent.length > BEHIND_BYTES; }

bool control_wait(int other, int timeout) {
  struct pollfd files[2] = {{.fd = control.file, .events = POLLIN | POLLOUT}, {.fd = other, .events = POLLIN}};
  return poll(files, 2, timeout) > 0 && (files[0].revents & (POLLIN | POLLHUP | POLLERR)) != 0;
}

bool control_read(void (*take)(enum frame type, uint32_t stream, uint8_t *payload, size_t length)) {
  buffer_reserve(&from_agent, 4 * CHUNK);
  const ssize_t got = read(control.file, buffer_bytes(&from_agent) + from_agent.length, 4 * CHUNK);
  if (got < 0 && (errno == EINTR || errno == EAGAIN)) return true;
  if (got <= 0) return false;
  from_agent.length += (size_t)got;
  while (from_agent.length >= MUX_HEADER_BYTES) {
    uint8_t *bytes = buffer_bytes(&from_agent);
    const uint32_t length = read32(bytes);
    if (length > SPAWN_LIMIT) return false;
    if (from_agent.length < MUX_HEADER_BYTES + length) break;
    take((enum frame)bytes[4], read32(bytes + 5), bytes + MUX_HEADER_BYTES, length);
    buffer_take(&from_agent, MUX_HEADER_BYTES + length);
  }
  return true;
}
