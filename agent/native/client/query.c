#define _GNU_SOURCE
#include "query.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client.h"

static bool send_request(int file, const struct buffer *request) {
  struct buffer out = {0};
  add_frame(&out, FRAME_REQUEST, buffer_bytes(request), request->length);
  for (ssize_t sent; out.length > 0 && ((sent = send(file, buffer_bytes(&out), out.length, MSG_NOSIGNAL)) > 0 || errno == EINTR);)
    if (sent > 0) buffer_take(&out, (size_t)sent);
  free(out.data);
  return out.length == 0;
}

static bool receive_text(int file, struct buffer *in, struct buffer *text) {
  for (;;) {
    while (in->length >= HEADER_BYTES && in->length >= HEADER_BYTES + read32(buffer_bytes(in))) {
      const uint8_t *frame = buffer_bytes(in);
      if (frame[4] == FRAME_DONE) return read32(frame) == 0 || frame[HEADER_BYTES] == 0;
      if (frame[4] == FRAME_ERROR) return false;
      if (frame[4] == FRAME_TEXT) buffer_add(text, frame + HEADER_BYTES, read32(frame));
      buffer_take(in, HEADER_BYTES + read32(frame));
    }
    buffer_reserve(in, CHUNK);
    const ssize_t got = read(file, buffer_bytes(in) + in->length, CHUNK);
    if (got > 0) in->length += (size_t)got;
    else if (got == 0 || errno != EINTR) return false;
  }
}

/* Returns the connection, or -1. */
static int open_request(struct buffer *request, int file) {
  buffer_add8(request, '}');
  const bool is_sent = (file >= 0 && send_request(file, request)) || ((file = connect_agent()) >= 0 && send_request(file, request));
  if (file >= 0 && !is_sent) close(file);
  free(request->data);
  return is_sent ? file : -1;
}

bool notify_agent(struct buffer *request, int file, int reply_ms) {
  file = open_request(request, file);
  if (file < 0) return false;
  struct buffer in = {0}, text = {0};
  struct pollfd reply = {.fd = file, .events = POLLIN};
  const bool is_delivered = reply_ms == 0 || (poll(&reply, 1, reply_ms) > 0 && receive_text(file, &in, &text));
  free(in.data);
  free(text.data);
  return close(file) == 0 && is_delivered;
}

bool query_agent(struct buffer *request, struct buffer *text) {
  struct buffer in = {0};
  const int file = open_request(request, -1);
  const bool is_done = file >= 0 && receive_text(file, &in, text);
  if (file >= 0) close(file);
  free(in.data);
  buffer_add8(text, '\0');
  text->length--;
  return is_done;
}
