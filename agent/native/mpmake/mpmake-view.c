/* Receives load reports from the local agent and calculates how many recipes may run on other nodes. */
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../client/client.h"
#include "../client/own-job.h"
#include "mpmake.h"

/* Maximum number of recipes that run on other nodes at once, because each keeps a waiting process on this machine. */
#define PLACES_MOST 2048

int view_begin(bool any_architecture, char **argv) {
  struct buffer request = {0}, words = {0};
  char command[1024] = "mpmake", directory[PATH_MAX];
  const int file = connect_agent();
  if (file < 0) return -1;
  json_text(&request, "kind", "load");
  for (char **each = argv + 1; *each != NULL; each++) snprintf(command + strlen(command), sizeof command - strlen(command), " %s", *each);
  json_text(&request, "build", command);
  if (getcwd(directory, sizeof directory) != NULL) json_text(&request, "directory", directory);
  json_flag(&request, "ownArchitecture", !any_architecture);
  buffer_add8(&request, '}');
  add_frame(&words, FRAME_REQUEST, buffer_bytes(&request), request.length);
  const bool sent = send(file, buffer_bytes(&words), words.length, MSG_NOSIGNAL) == (ssize_t)words.length;
  free(request.data);
  free(words.data);
  if (sent) return file;
  close(file);
  return -1;
}

/* Warns once if no node has this machine's architecture. The agent reports that case with "nodeArchitecture" as the first JSON key. */
static void warn_of_architecture(struct driver *driver, const char *json, size_t length) {
  static const char key[] = "{\"nodeArchitecture\":\"";
  const size_t at = sizeof key - 1;
  if (driver->warned_of_architecture || length <= at || memcmp(json, key, at) != 0) return;
  const char *name = json + at, *end = memchr(name, '"', length - at);
  if (end == NULL) return;
  driver->warned_of_architecture = true;
  fprintf(stderr, "mpmake: warning: building locally: no available node has this machine's architecture; use --architecture %.*s to build on the nodes\n", (int)(end - name), name);
}

void view_read(struct driver *driver) {
  struct buffer *view = &driver->view;
  buffer_reserve(view, CHUNK);
  const ssize_t got = recv(driver->agent, buffer_bytes(view) + view->length, CHUNK, MSG_DONTWAIT);
  if (got < 0 && (errno == EAGAIN || errno == EINTR)) return;
  if (got <= 0) {
    close(driver->agent);
    driver->agent = -1;
    driver->slots.away = driver->slots.away_most = 0;
    return;
  }
  view->length += (size_t)got;
  while (view->length >= HEADER_BYTES) {
    const uint8_t *bytes = buffer_bytes(view);
    const size_t length = read32(bytes);
    if (view->length < HEADER_BYTES + length) return;
    if (bytes[4] == FRAME_JOB) {
      snprintf(driver->build->job, sizeof driver->build->job, "%.*s", (int)length, bytes + HEADER_BYTES);
      own_job_set_id(driver->build->job);
    }
    /* A drained node refuses the build. make may have started, and mpmake passes the signal on to it. */
    if (bytes[4] == FRAME_ERROR) {
      fprintf(stderr, "mpmake: %.*s\n", (int)length, (const char *)bytes + HEADER_BYTES);
      kill(getpid(), SIGTERM);
    }
    if (bytes[4] == FRAME_TEXT) driver->slots.away = slots_away_in((const char *)bytes + HEADER_BYTES, length, driver->slots.busy[CHOICE_AWAY]);
    if (bytes[4] == FRAME_TEXT) driver->slots.away_most = slots_away_in((const char *)bytes + HEADER_BYTES, length, PLACES_MOST);
    if (bytes[4] == FRAME_TEXT) warn_of_architecture(driver, (const char *)bytes + HEADER_BYTES, length);
    if (driver->slots.away > PLACES_MOST) driver->slots.away = PLACES_MOST;
    if (driver->slots.away_most > PLACES_MOST) driver->slots.away_most = PLACES_MOST;
    buffer_take(view, HEADER_BYTES + length);
  }
}
