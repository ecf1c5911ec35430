/* Records how long the lines of each rule take, and whether sending them to the nodes pays. Does no I/O. */
#ifndef PROVISION_RULES_H
#define PROVISION_RULES_H

#include "../mpsh/question.h"

#define RULES_KNOWN 1024
/* A line of file utilities is short below this time. The limit is generous, because such lines share the CPUs with the compilers. */
#define UTILITY_SECONDS 0.25

struct rule {
  uint64_t key, last_use;
  double seconds; /* moving average of the run time, or 0 before the first measurement */
  double accepted_seconds, discarded_seconds;
  unsigned returns;
  struct question last_return;
  unsigned doubted_lines, retried_at; /* the lines that have ended while returns restricted the rule, and that count at the last retry */
};

struct rules {
  struct rule known[RULES_KNOWN];
  unsigned count;
  uint64_t uses;
};

/* Returns the rule of a line. If the table is full, a new rule replaces the one that has been unused for longest. */
struct rule *rule_of(struct rules *rules, const struct question *question);

void rule_learn_time(struct rule *rule, double seconds, bool is_remote);
/* Records that a line has returned from a node after this time. */
void rule_learn_return(struct rule *rule, const struct question *question, double seconds);

/* Returns true if the line is expected to end sooner than a remote job could start. */
bool rule_is_short(const struct rule *rule, const struct question *question);
bool rule_keeps_returning(const struct rule *rule);
/* Returns true if a line may now ignore the earlier returns, and notes that one does. The pauses double, so few attempts are wasted. */
bool rule_starts_retry(struct rule *rule);

#endif
