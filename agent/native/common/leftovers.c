#define _GNU_SOURCE
#include "leftovers.h"

#include <stddef.h>
#include <sys/wait.h>

#include "../client/client.h"

#define BACKGROUND_MS 5000
/* A helper in a session of its own often exits by itself when the command has. It gets more time if it can still write output. */
#define DAEMON_MS 250
#define WRITING_DAEMON_MS 1000
#define LONGEST_PAUSE_MS 100

void leftovers_begin(struct leftovers *left, int status, int64_t now_ms) {
  /* A command that succeeds after SIGHUP or SIGINT has used the signal for something else, such as a reload. */
  if (status == 0 && !left->is_terminated) left->is_stopped = false;
  left->status = status;
  left->since_ms = now_ms;
}

void leftovers_signalled(struct leftovers *left, int number, int64_t now_ms) {
  left->is_terminated |= number == SIGTERM || number == SIGKILL;
  if (!is_request_to_end(number) || left->is_stopped) return;
  left->is_stopped = true;
  left->since_ms = now_ms;
  /* The command's success says nothing about the work that the signal ends. */
  if (left->remaining == REMAINS_BACKGROUND && left->status == 0) left->status = W_EXITCODE(0, number);
}

/* Returns what must be killed now. */
static enum killed overdue(const struct leftovers *left, int64_t waited_ms) {
  if (left->is_stopped) return waited_ms >= GRACE_PERIOD_MS ? KILLED_AFTER_GRACE : KILLED_NOTHING;
  if (left->remaining == REMAINS_BACKGROUND) return !left->is_detached && waited_ms >= BACKGROUND_MS ? KILLED_BACKGROUND : KILLED_NOTHING;
  return waited_ms >= (left->is_output_open ? WRITING_DAEMON_MS : DAEMON_MS) ? KILLED_DAEMONS : KILLED_NOTHING;
}

bool leftovers_settle(struct leftovers *left, enum remaining remaining, int64_t now_ms) {
  if (!left->is_stopped && left->remaining == REMAINS_BACKGROUND && remaining == REMAINS_DAEMONS) left->since_ms = now_ms;
  left->remaining = remaining;
  if (remaining == REMAINS_NOTHING) return true;
  left->killed = overdue(left, now_ms - left->since_ms);
  if (left->killed == KILLED_BACKGROUND && left->status == 0) left->status = W_EXITCODE(STATUS_FAILED, 0);
  return left->killed != KILLED_NOTHING;
}

/* The first pauses are short, because a filter such as the tee of `> >(tee log)` exits just after the command. */
int leftovers_pause_ms(const struct leftovers *left, int64_t now_ms) {
  const int64_t pause_ms = 1 + (now_ms - left->since_ms) / 4;
  return pause_ms < LONGEST_PAUSE_MS ? (int)pause_ms : LONGEST_PAUSE_MS;
}

const char *leftovers_notice(enum killed killed) {
  switch (killed) {
    case KILLED_BACKGROUND: return "the command has left background processes, which were killed; end it with `wait`, or stop them";
    case KILLED_DAEMONS: return "the command has left a daemon, which was killed";
    case KILLED_AFTER_GRACE: return "the job was stopped, and processes that still ran 3 s later were killed";
    case KILLED_NOTHING: break;
  }
  return NULL;
}
