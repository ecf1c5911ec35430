/* Handles the frames that the agent sends to mexec while a command runs. */
#define _GNU_SOURCE
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../mexecd/endpoint.h"
#include "detach.h"
#include "own-job.h"
#include "run.h"
#include "terminal.h"

static void take_started(struct run *run, const char *payload, size_t length) {
  const size_t job = strnlen(payload, length);
  snprintf(run->job, sizeof run->job, "%s", payload);
  snprintf(run->node, sizeof run->node, "%s", job + 1 < length ? payload + job + 1 : "?");
  snprintf(run->loss->node, sizeof run->loss->node, "%s", run->node);
  run->may_peek = length > 5 && memcmp(payload + length - 5, "\0peek", 5) == 0;
  run->peeked_length = 0;
  run->started = true;
  run->loss->started_ms = monotonic_ms();
  run_begin_outputs(run);
  if (run->options->verbose) say("running on %s as job %s", run->node, run->job);
  if (run->options->detach && own_job_id() == NULL) own_job_set_id(run->job);
  if (run->attached_tty && isatty(STDIN_FILENO) && terminal_is_ours()) terminal_make_raw();
}

static void take_moved(struct run *run, const char *node) {
  struct run_loss *loss = run->loss;
  if (run->options->verbose) say("job %s moved from %s to %s", run->job, run->node, node);
  snprintf(loss->moved_from, sizeof loss->moved_from, "%s", run->node);
  snprintf(run->node, sizeof run->node, "%s", node);
  snprintf(loss->node, sizeof loss->node, "%s", node);
  loss->moves++;
}

static void take_home(struct run *run, const char *payload, size_t length) {
  const size_t reason = strnlen(payload, length);
  const char *id = reason < length ? payload + reason + 1 : "";
  const size_t locale = reason + strlen(id) + 2;
  if (id[0] != '\0' && !run->options->task) own_job_set_id(id);
  snprintf(run->loss->locale, sizeof run->loss->locale, "%s", locale < length ? payload + locale : "");
  snprintf(run->loss->reason, sizeof run->loss->reason, "%s", payload);
  if (run->options->verbose) say("running locally: %s", payload);
  run->outcome = OUTCOME_HOME;
}

static void take_exit(struct run *run, const uint8_t *payload, size_t length) {
  if (length < 10) return;
  run->outcome = OUTCOME_EXIT;
  run->signalled = payload[0] == 1;
  run->value = payload[1];
  run_consume_peeked(run, read64(payload + 2));
  run_give_back_input(run, read64(payload + 2));
}

static void take_lost(struct run *run, const char *payload, size_t length) {
  const size_t name = strnlen(payload, length);
  char *nodes = run->loss->nodes;
  const size_t used = strlen(nodes);
  snprintf(nodes + used, sizeof run->loss->nodes - used, "%s%s", used == 0 ? "" : ",", payload);
  run->loss->lost = true;
  if (name + 1 < length) say("%s", payload + name + 1);
  run->outcome = OUTCOME_LOST;
}

/* A list shows a warning itself, because its user may never read the task's log. */
static void take_warning(struct run *run, const char *text) {
  if (run->options->task) snprintf(run->loss->warning, sizeof run->loss->warning, "%s", text);
  else say("warning: %s", text);
}

/* Handles one frame from the agent. The caller puts a NUL after `payload`, so that it can be used as a string. */
static void take_frame(struct run *run, uint8_t type, const uint8_t *payload, size_t length) {
  switch (type) {
    case FRAME_HOME: take_home(run, (const char *)payload, length); return;
    case FRAME_STARTED: take_started(run, (const char *)payload, length); return;
    case FRAME_WAITING: detach_return(); return;
    case FRAME_MOVED: take_moved(run, (const char *)payload); return;
    case FRAME_STDOUT: run_take_output(run, 0, payload, length); return;
    case FRAME_STDERR: run_take_output(run, 1, payload, length); return;
    case FRAME_STDIN_GRANT:
      if (length == 4) run->input_credit += read32(payload);
      run_consume_peeked(run, PEEK_BYTES);
      return;
    case FRAME_STDIN_CLOSED: run->input_open = false; return;
    case FRAME_TIMED_OUT: run->loss->timed_out = true; return;
    case FRAME_EXIT: take_exit(run, payload, length); return;
    case FRAME_ERROR:
      if (run->options->detach && !run->started) own_job_refuse("%s", (const char *)payload);
      else say("%s", (const char *)payload);
      run->loss->lost = !run->started;
      snprintf(run->loss->reason, sizeof run->loss->reason, "%s", (const char *)payload);
      run->outcome = OUTCOME_DONE;
      run->value = STATUS_FAILED;
      return;
    case FRAME_LOST: take_lost(run, (const char *)payload, length); return;
    case FRAME_TEXT: run_take_output(run, 0, payload, length); return;
    case FRAME_NOTE: run_take_output(run, 1, payload, length); return;
    case FRAME_WARNING: take_warning(run, (const char *)payload); return;
    case FRAME_DONE:
      run->outcome = OUTCOME_DONE;
      run->value = length > 0 ? payload[0] : 0;
      return;
    default: return;
  }
}

void run_read_agent(struct run *run) {
  buffer_reserve(&run->from_agent, 2 * CHUNK + 1);
  const ssize_t got = recv(run->socket, buffer_bytes(&run->from_agent) + run->from_agent.length, 2 * CHUNK, MSG_DONTWAIT);
  if (got < 0 && (errno == EINTR || errno == EAGAIN)) return;
  if (got <= 0 && run->options->detach && detach_has_returned()) {
    run->outcome = OUTCOME_RECONNECT;
    return;
  }
  if (got <= 0) {
    say("the command was terminated because the local agent stopped");
    run->loss->lost = true;
    run->outcome = OUTCOME_DONE;
    run->value = STATUS_FAILED;
    return;
  }
  run->from_agent.length += (size_t)got;
  while (run->outcome == OUTCOME_NONE && run->from_agent.length >= HEADER_BYTES) {
    uint8_t *bytes = buffer_bytes(&run->from_agent);
    const size_t length = read32(bytes);
    if (run->from_agent.length < HEADER_BYTES + length) break;
    /* NUL-terminates the payload temporarily. The overwritten byte may belong to the next frame, so it is restored afterwards. */
    uint8_t *end = bytes + HEADER_BYTES + length;
    const uint8_t next = *end;
    *end = 0;
    take_frame(run, bytes[4], bytes + HEADER_BYTES, length);
    *end = next;
    buffer_take(&run->from_agent, HEADER_BYTES + length);
  }
}
