#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "watch.h"

static char queued[PIPE_BUF];
static size_t queued_length;

void report_flush(void) {
  while (queued_length > 0 && write(STDERR_FILENO, queued, queued_length) < 0 && errno == EINTR) {}
  queued_length = 0;
}

void report_add(const struct watch *watch, enum record_type type, const char *text) {
  const size_t length = MARKER_BYTES + strlen(text) + 2;
  if (length > sizeof queued) {
    report_add(watch, RECORD_STOPPED, (char[]){'A' + STAY_UNWATCHED, '\0'});
    return;
  }
  if (queued_length + length > sizeof queued) report_flush();
  queued_length += (size_t)sprintf(queued + queued_length, "%.*s%c%s", MARKER_BYTES, watch->marker, type, text) + 1;
}

void watch_stop(struct watch *watch, enum stay reason, const char *detail) {
  if (watch->stopped != STAY_NONE) return;
  watch->stopped = reason;
  snprintf(watch->detail, sizeof watch->detail, "%.255s", detail);
}
