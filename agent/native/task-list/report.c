#define _GNU_SOURCE
#include "report.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "../client/client.h"
#include "../client/terminal.h"
#include "../mexecd/endpoint.h"

#define PROGRESS_MS 200
#define MAX_LISTED_FAILURES 20
#define MAX_SHOWN_COMMAND 200

struct totals {
  size_t done, failed, left;
};

static struct totals totals_of(const struct tasks *tasks) {
  struct totals totals = {0};
  for (const struct task *task = tasks->all; task < tasks->all + tasks->count; task++)
    ++*(task->result == RESULT_LEFT ? &totals.left : task->result == RESULT_DONE ? &totals.done : &totals.failed);
  return totals;
}

/* Commands often contain file names, whose control characters must not reach the terminal. */
static char *printable(char *text) {
  for (uint8_t *at = (uint8_t *)text; *at != 0; at++) {
    if (at[0] == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0) at[0] = at[1] = '?';
    else if ((*at < ' ' && *at != '\t') || *at == 0x7f) *at = '?';
  }
  return text;
}

void report_progress(struct progress *progress, unsigned running) {
  const int64_t now = monotonic_ms();
  if (now - progress->shown_ms < PROGRESS_MS) return;
  progress->shown_ms = now;
  /* This also fails if standard error is no terminal. A list in the background must not draw over the shell's prompt. */
  if (tcgetpgrp(STDERR_FILENO) != getpgrp()) return;
  char text[160];
  const int64_t seconds = (now - progress->began_ms) / 1000;
  snprintf(text, sizeof text, "%zu of %zu done, %zu failed, %u running, %d:%02d:%02d", progress->done, progress->total, progress->failed, running, (int)(seconds / 3600),
           (int)(seconds / 60 % 60), (int)(seconds % 60));
  struct winsize window = {0};
  ioctl(STDERR_FILENO, TIOCGWINSZ, &window);
  dprintf(STDERR_FILENO, "\r%.*s\033[K", window.ws_col > 0 ? window.ws_col - 1 : (int)sizeof text, text);
  progress->is_shown = true;
}

void report_note(struct progress *progress, const char *format, ...) {
  char text[4000];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  if (progress->is_shown) dprintf(STDERR_FILENO, "\r\033[K");
  progress->is_shown = false;
  say("%s", printable(text));
}

void report_task(struct progress *progress, const struct journal *journal, const struct task *task) {
  char result[200], log[PATH_MAX];
  if (task->result == RESULT_DONE) snprintf(result, sizeof result, "done on %s", task->node);
  else if (task->result == RESULT_STATUS) snprintf(result, sizeof result, "exited with status %u on %s", task->value, task->node);
  else if (task->result == RESULT_SIGNAL) snprintf(result, sizeof result, "killed by signal %u on %s", task->value, task->node);
  else if (task->result == RESULT_TIMEOUT) snprintf(result, sizeof result, "timed out on %s", task->node);
  else snprintf(result, sizeof result, "lost its node in every attempt, last %s", task->node);
  journal_log_path(journal, task, log);
  report_note(progress, "line %u: %s: %.*s%s (log: %s)", task->line, result, MAX_SHOWN_COMMAND, task->command, strlen(task->command) > MAX_SHOWN_COMMAND ? "..." : "", log);
}

void report_summary(struct progress *progress, const struct journal *journal, const struct tasks *tasks, bool dry_run) {
  const struct totals totals = totals_of(tasks);
  char earlier[64] = "";
  size_t listed = 0;
  for (const struct task *task = tasks->all; !dry_run && task < tasks->all + tasks->count && listed < MAX_LISTED_FAILURES; task++) {
    if (task->result <= RESULT_DONE) continue;
    report_task(progress, journal, task);
    listed++;
  }
  if (!dry_run && totals.failed > listed) report_note(progress, "%zu more failed; --dry-run --json lists all tasks", totals.failed - listed);
  if (!dry_run && progress->done_before > 0) snprintf(earlier, sizeof earlier, " (%zu in earlier runs)", progress->done_before);
  report_note(progress, "%zu of %zu tasks done%s, %zu failed, %zu left; logs: %s/logs", totals.done, tasks->count, earlier, totals.failed, totals.left, journal->directory);
  if (dry_run) return;
  if (progress->is_stale) {
    report_note(progress, "the list has failed, because old and new results could be mixed");
    fputs(STALE_REMEDY "\n", stderr);
    return;
  }
  if (progress->done_before == tasks->count) report_note(progress, "no task was run; use --fresh to run all of them again");
  else if (totals.done < tasks->count) report_note(progress, "run the list again to continue with the tasks that are not done");
  if (totals.done > 0 && totals.failed > 0) report_note(progress, "if you change a program or an option first, add --fresh to run all tasks, or --keep-finished");
}

void report_unfinished(const struct tasks *tasks) {
  const bool is_terminal = isatty(STDOUT_FILENO);
  for (const struct task *task = tasks->all; task < tasks->all + tasks->count; task++) {
    if (task->result == RESULT_DONE) continue;
    char *command = must(strdup(task->command));
    puts(is_terminal ? printable(command) : command);
    free(command);
  }
}

static void print_open_object(struct buffer *object) {
  fwrite(buffer_bytes(object), 1, object->length, stdout);
  buffer_take(object, object->length);
}

static void add_task(struct buffer *object, const struct journal *journal, const struct task *task) {
  char log[PATH_MAX];
  json_number(object, "line", task->line);
  json_text(object, "command", task->command);
  json_text(object, "state", task->result == RESULT_LEFT ? "left" : task->result == RESULT_DONE ? "done" : "failed");
  if (task->result == RESULT_LEFT) return;
  if (task->result == RESULT_LOST) json_flag(object, "lost", true);
  else if (task->result == RESULT_TIMEOUT) json_flag(object, "timedOut", true);
  else json_number(object, task->result == RESULT_SIGNAL ? "signal" : "exitStatus", task->value);
  json_text(object, "node", task->node);
  json_number(object, "elapsedMs", task->milliseconds);
  journal_log_path(journal, task, log);
  json_text(object, "log", log);
}

static void print_left_out(const struct machines *machines) {
  bool is_first = true;
  for (const struct machine *each = machines->first_unused; each != NULL; each = each->next_unused) {
    if (each->state != MACHINE_LEFT_OUT) continue;
    printf("%s\"%s\"", is_first ? ",\"leftOut\":[" : ",", each->name);
    is_first = false;
  }
  if (!is_first) putchar(']');
}

static void print_changes(const struct buffer *changes) {
  struct buffer text = {0};
  for (size_t i = 0; i < changes->length / sizeof(char *); i++) {
    json_string(&text, ((char **)changes->data)[i]);
    fputs(i == 0 ? ",\"changed\":[" : ",", stdout);
    print_open_object(&text);
  }
  if (changes->length > 0) putchar(']');
  free(text.data);
}

void report_json(const struct journal *journal, const struct tasks *tasks, const struct machines *machines, const struct buffer *changes) {
  const struct totals totals = totals_of(tasks);
  struct buffer object = {0};
  json_number(&object, "done", totals.done);
  json_number(&object, "failed", totals.failed);
  json_number(&object, "left", totals.left);
  print_open_object(&object);
  print_left_out(machines);
  print_changes(changes);
  fputs(",\"tasks\":[", stdout);
  for (size_t i = 0; i < tasks->count; i++) {
    add_task(&object, journal, &tasks->all[i]);
    print_open_object(&object);
    fputs(i + 1 < tasks->count ? "}," : "}", stdout);
  }
  puts("]}");
  free(object.data);
}
