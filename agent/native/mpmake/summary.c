#define _GNU_SOURCE
#include "summary.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define PROGRESS_SECONDS 0.25
#define FAILURE_WARNINGS_MOST 10
/* Discarded time is reported without --summary if it reaches both this time and this share of the useful work. */
#define NOTABLE_SECONDS 2
#define NOTABLE_SHARE 0.1
/* Lines that must stay are reported if they take this share of the build's time. A long build does not wait for its end. */
#define KEPT_SHARE 0.25
#define KEPT_SECONDS_AT_END 10
#define KEPT_SECONDS_MIDWAY 60

static const char *const reasons[STAY_REASONS] = {
    [STAY_NONE] = "a local CPU was free",
    [STAY_SHORT] = "too short to gain from a node",
    [STAY_REQUESTED] = "listed in MPMAKE_HOME",
    [STAY_UNSHARED] = "the directory is not shared with the nodes",
    [STAY_JOBSERVER] = "may start jobs of its own",
    [STAY_PROCESSOR] = "depends on this machine's processor",
    [STAY_DIFFERENT] = "uses a file that differs on a node",
    [STAY_LOCAL_WRITE] = "writes outside the shared directories",
    [STAY_IN_PLACE] = "changes a file in a way that cannot be repeated",
    [STAY_DESCRIPTOR] = "uses make's input or another inherited descriptor",
    [STAY_MACHINE] = "uses a device, service, process or privilege of this machine",
    [STAY_BACKGROUND] = "leaves a process running",
    [STAY_FAILED] = "failed on a node",
    [STAY_UNWATCHED] = "a node could not check the recipe",
    [STAY_NO_NODE] = "no node accepted it",
    [STAY_NO_LAUNCHER] = "does not start with mpcc",
    [STAY_INCREMENTAL] = "uses rustc's incremental cache, which CARGO_INCREMENTAL=0 turns off",
    [STAY_DIRECTORY] = "creates a directory, which cannot be repeated",
    [STAY_UNSAVED] = "its old target is too large to save, or belongs to another user",
    [STAY_TEMPORARY] = "a program may have failed for lack of temporary space on a node",
    [STAY_LOCALE] = "needs a locale that differs on the nodes",
    [STAY_RETURNING] = "earlier lines of its rule kept returning from the nodes",
};

/* The other reasons have a warning of their own, or are the user's choice. */
static const char send_them[] = "if they may run on any node, list their targets in MPMAKE_REMOTE";
static const char *const remedies[STAY_REASONS] = {
    [STAY_JOBSERVER] = "remove the + and the word make from the lines that start no make",
    [STAY_PROCESSOR] = "name the processor instead of native",
    [STAY_LOCAL_WRITE] = "write to a shared directory instead",
    [STAY_NO_NODE] = "mon shows the nodes' free memory and slots, and mexec --why true shows why a node refuses jobs from this directory",
    [STAY_NO_LAUNCHER] = "start the steps that may run on any node with mpcc",
    [STAY_INCREMENTAL] = "set CARGO_INCREMENTAL=0",
    [STAY_TEMPORARY] = "set TMPDIR to a directory with enough space on the nodes",
    [STAY_IN_PLACE] = send_them,
    [STAY_DESCRIPTOR] = send_them,
    [STAY_MACHINE] = send_them,
    [STAY_BACKGROUND] = send_them,
    [STAY_DIRECTORY] = send_them,
    [STAY_UNSAVED] = send_them,
    [STAY_RETURNING] = send_them,
};

double now_seconds(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

/* File names can contain control characters, which must not reach the terminal. */
static void print_line(char *text) {
  for (char *c = text; *c != '\0'; c++)
    if ((unsigned char)*c < ' ' || *c == '\x7f') *c = '?';
  fprintf(stderr, "mpmake: %s\n", text);
}

void summary_count(struct summary *summary, const struct question *question, bool is_remote, double seconds) {
  summary->busy_seconds += seconds;
  if (question->compiles) *(question->stay == STAY_NO_LAUNCHER ? &summary->has_missed_launcher : &summary->has_placed_compiler) = true;
  if (is_remote) summary->remote++;
  else if (summary->local[question->stay].count++ == 0) summary->local[question->stay].first = *question;
}

void summary_count_discarded(struct summary *summary, const struct question *question, double seconds) {
  summary->discarded.count++;
  summary->discarded.seconds += seconds;
  if (seconds < summary->discarded.longest_seconds) return;
  summary->discarded.longest_seconds = seconds;
  summary->discarded.longest = *question;
}

static void warn_of_kept(struct summary *summary, double least_seconds) {
  int worst = STAY_NONE;
  char text[1024];
  double seconds = 0;
  for (int stay = 0; stay < STAY_REASONS; stay++) {
    seconds += summary->kept[stay].seconds;
    if (summary->kept[stay].seconds > summary->kept[worst].seconds) worst = stay;
  }
  if (summary->has_warned_of_kept || seconds < least_seconds || seconds < KEPT_SHARE * (now_seconds() - summary->began)) return;
  const struct question *first = &summary->kept[worst].first;
  summary->has_warned_of_kept = true;
  if (summary->shows_progress) fputs("\r\033[K", stderr);
  snprintf(text, sizeof text, "warning: recipes have waited for this machine while nodes were free (%s: %s%s%s); %s", first->target, reasons[worst],
           first->detail[0] == '\0' ? "" : ": ", first->detail, remedies[worst]);
  print_line(text);
}

void summary_count_kept(struct summary *summary, const struct question *question, double seconds) {
  if (remedies[question->stay] == NULL) return;
  if (summary->kept[question->stay].seconds == 0) summary->kept[question->stay].first = *question;
  summary->kept[question->stay].seconds += seconds;
  warn_of_kept(summary, KEPT_SECONDS_MIDWAY);
}

void summary_warn(struct summary *summary, const struct question *question) {
  char text[1024] = "";
  const char *target = question->target, *node = question->node[0] == '\0' ? "a node" : question->node;
  if (summary->warnings[question->stay] >= (question->stay == STAY_FAILED ? FAILURE_WARNINGS_MOST : 1)) return;
  if (question->kind == QUESTION_ONLY_HERE) snprintf(text, sizeof text, "warning: the recipe for %s failed on %s, but succeeded on this machine", target, node);
  else if (question->stay == STAY_UNSHARED) snprintf(text, sizeof text, "warning: %s is not shared with the nodes; recipes that work there run on this machine", question->detail);
  else if (question->stay == STAY_DIFFERENT)
    snprintf(text, sizeof text, "warning: %s differs between %s and this machine; recipes that use it, such as that for %s, run on this machine", question->detail, node, target);
  else if (question->stay == STAY_LOCALE)
    snprintf(text, sizeof text, "warning: %s; recipes other than compilations run on this machine", question->detail);
  else if (question->stay == STAY_UNWATCHED)
    snprintf(text, sizeof text, "warning: %s could not check the recipe for %s, which runs on this machine; the node may need a reboot after an upgrade", node, target);
  if (text[0] == '\0') return;
  summary->warnings[question->stay]++;
  if (summary->shows_progress) fputs("\r\033[K", stderr);
  print_line(text);
  if (question->kind != QUESTION_ONLY_HERE || question->detail[0] == '\0') return;
  snprintf(text, sizeof text, "its output on %s is in %s", node, question->detail);
  print_line(text);
}

void summary_report_loss(const struct summary *summary, const struct question *question) {
  char text[256];
  if (summary->shows_progress) fputs("\r\033[K", stderr);
  if (question->detail[0] != '\0') fprintf(stderr, "%s\n", question->detail);
  snprintf(text, sizeof text, "retrying %s because its remote job was lost", question->target);
  print_line(text);
}

static unsigned local_count(const struct summary *summary) {
  unsigned count = 0;
  for (int stay = 0; stay < STAY_REASONS; stay++) count += summary->local[stay].count;
  return count;
}

void summary_show_progress(struct summary *summary, const struct slots *slots) {
  const double now = now_seconds();
  if (!summary->shows_progress || now - summary->shown < PROGRESS_SECONDS) return;
  summary->shown = now;
  fprintf(stderr, "\r\033[K%u done, running: %u local, %u remote, average parallelism %.1f\r", local_count(summary) + summary->remote,
          slots->busy[CHOICE_HERE] + slots->busy[CHOICE_ASLEEP], slots->busy[CHOICE_AWAY], summary->busy_seconds / (now - summary->began + 1e-9));
}

static void print_discarded(const struct summary *summary) {
  const struct question *longest = &summary->discarded.longest;
  const char *reason = longest->kind == QUESTION_LOST ? "its remote job was lost" : reasons[longest->stay];
  char text[1024];
  snprintf(text, sizeof text, "discarded %.1f s of work on nodes in %u attempt%s (longest: %s: %s%s%s)", summary->discarded.seconds,
           summary->discarded.count, summary->discarded.count == 1 ? "" : "s", longest->target, reason,
           longest->detail[0] == '\0' ? "" : ": ", longest->detail);
  print_line(text);
  if (longest->kind != QUESTION_LOST) fputs("mpmake: to run a target's recipe only once, list it in MPMAKE_HOME or MPMAKE_REMOTE\n", stderr);
}

void summary_end(struct summary *summary, bool wanted, bool is_forced) {
  const double seconds = now_seconds() - summary->began;
  if (summary->shows_progress) fputs("\r\033[K", stderr);
  if (summary->has_missed_launcher && !summary->has_placed_compiler) fputs("mpmake: warning: the compiler ran only on this machine, because the build does not start it with mpcc; see mpcc --help\n", stderr);
  const double discarded = summary->discarded.seconds;
  warn_of_kept(summary, KEPT_SECONDS_AT_END);
  if (!wanted && !is_forced && !summary->has_warned_of_kept && discarded >= NOTABLE_SECONDS && discarded >= NOTABLE_SHARE * summary->busy_seconds) print_discarded(summary);
  if (!wanted) return;
  fprintf(stderr, "mpmake: %u recipes here, %u on other nodes, in %.2f s; average parallelism %.2f\n", local_count(summary), summary->remote, seconds, summary->busy_seconds / (seconds + 1e-9));
  for (int stay = 0; stay < STAY_REASONS; stay++) {
    const struct question *first = &summary->local[stay].first;
    char text[1024];
    if (summary->local[stay].count == 0) continue;
    const int length = snprintf(text, sizeof text, "%5u here: %s", summary->local[stay].count, reasons[stay]);
    if (stay > STAY_SHORT)
      snprintf(text + length, sizeof text - (size_t)length, " (first: %s%s%s%s%s)", first->target, first->node[0] == '\0' ? "" : " on ", first->node, first->detail[0] == '\0' ? "" : ": ", first->detail);
    print_line(text);
  }
  if (summary->discarded.count > 0) print_discarded(summary);
}
