/* Prints what the user learns about a build: progress, warnings and the summary. */
#ifndef PROVISION_SUMMARY_H
#define PROVISION_SUMMARY_H

#include <stdbool.h>

#include "../mpsh/question.h"
#include "slots.h"

struct summary {
  bool shows_progress;
  bool has_missed_launcher, has_placed_compiler; /* a compilation could not leave because it lacked mpcc; another did not lack it */
  unsigned remote;
  struct { unsigned count; struct question first; } local[STAY_REASONS];
  struct { double seconds; struct question first; } kept[STAY_REASONS]; /* the lines that have waited for a local CPU beside free nodes */
  bool has_warned_of_kept;
  unsigned warnings[STAY_REASONS];
  struct { unsigned count; double seconds, longest_seconds; struct question longest; } discarded;
  double began, busy_seconds, shown;
};

/* Returns the time of a monotonic clock. */
double now_seconds(void);

void summary_count(struct summary *summary, const struct question *question, bool is_remote, double seconds);
void summary_count_discarded(struct summary *summary, const struct question *question, double seconds);
/* Counts a line that has occupied this machine while nodes were free. `seconds` is its share of the build's time. */
void summary_count_kept(struct summary *summary, const struct question *question, double seconds);
/* Prints a warning if the line stays for a reason that the user or the administrator can remove. */
void summary_warn(struct summary *summary, const struct question *question);
/* Prints that a line runs again because its remote job was lost. */
void summary_report_loss(const struct summary *summary, const struct question *question);
void summary_show_progress(struct summary *summary, const struct slots *slots);
/* Clears the progress line, and prints the summary if it is `wanted`. Much lost time is always reported, unless the build `is_forced`. */
void summary_end(struct summary *summary, bool wanted, bool is_forced);

#endif
