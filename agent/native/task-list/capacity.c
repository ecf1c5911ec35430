#define _GNU_SOURCE
#include "capacity.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../client/detach.h"
#include "../client/own-job.h"

static void disconnect(struct capacity *capacity) {
  close(capacity->agent);
  capacity->agent = -1;
  capacity->is_known = false;
  capacity->tasks = 0;
  buffer_take(&capacity->received, capacity->received.length);
}

bool capacity_connect(struct capacity *capacity, const struct run_options *options, const char *list, const char *directory) {
  struct buffer request = {0}, frame = {0};
  capacity->agent = connect_agent();
  if (capacity->agent < 0) return false;
  json_text(&request, "kind", "list");
  json_text(&request, "list", list);
  json_text(&request, "directory", directory);
  if (options->nodes != NULL) json_text(&request, "nodes", options->nodes);
  if (options->architecture != NULL) json_text(&request, "architecture", options->architecture);
  if (options->cores > 0) json_number(&request, "cores", options->cores);
  /* A drained node lets a running list finish. The option `task` is set after the first connection. */
  json_flag(&request, "resumes", options->task);
  json_flag(&request, "detach", detach_has_begun());
  json_flag(&request, "migratable", options->migratable);
  buffer_add8(&request, '}');
  add_frame(&frame, FRAME_REQUEST, buffer_bytes(&request), request.length);
  /* After a failure, capacity_read finds the agent's error message or the closed connection. */
  send(capacity->agent, buffer_bytes(&frame), frame.length, MSG_NOSIGNAL);
  free(request.data);
  free(frame.data);
  return true;
}

void capacity_read(struct capacity *capacity) {
  struct buffer *received = &capacity->received;
  buffer_reserve(received, CHUNK);
  const ssize_t got = read(capacity->agent, buffer_bytes(received) + received->length, CHUNK);
  if (got < 0 && errno == EINTR) return;
  if (got <= 0) {
    disconnect(capacity);
    return;
  }
  received->length += (size_t)got;
  while (received->length >= HEADER_BYTES && received->length >= HEADER_BYTES + read32(buffer_bytes(received))) {
    const uint8_t *frame = buffer_bytes(received);
    char *text = must(strndup((const char *)frame + HEADER_BYTES, read32(frame)));
    if (frame[4] == FRAME_TEXT) {
      capacity->is_known = sscanf(text, "%u %127s", &capacity->tasks, capacity->home) == 2;
      machines_set_capacities(&capacity->machines, text);
    }
    if (frame[4] == FRAME_JOB) own_job_set_id(text);
    if (frame[4] == FRAME_ERROR) snprintf(capacity->error, sizeof capacity->error, "%s", text);
    free(text);
    buffer_take(received, HEADER_BYTES + read32(frame));
  }
}
