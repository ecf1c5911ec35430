/* Counts the local and remote job slots, and chooses on which kind of slot each line of a make recipe runs. Does no I/O. */
#ifndef PROVISION_SLOTS_H
#define PROVISION_SLOTS_H

#include <stdbool.h>
#include <stddef.h>

#include "../mpsh/question.h"
#include "rules.h"

#define COMMANDS_KNOWN 256
#define OUTCOMES_KNOWN 1024

enum slots_choice {
  CHOICE_WAIT,
  CHOICE_HERE,
  CHOICE_BRIEF, /* locally, beside the lines that occupy the CPUs, because the line needs almost no CPU time */
  CHOICE_TRIAL, /* the same, for a line of file utilities whose rule has not been timed */
  CHOICE_OVERDUE, /* the line has started as one of these two, and has turned out to be long */
  CHOICE_ASLEEP,  /* the line runs locally, and currently needs no CPU */
  CHOICE_AWAY,
  CHOICE_NONE, /* the line runs make, and has given up its slot */
  CHOICES,
};

/* Counts how the lines of one command have ended on one node, or on all nodes. */
struct outcomes {
  unsigned successes, failures;
};

struct slots {
  unsigned here, away;    /* number of local and remote slots */
  unsigned away_most;     /* the remote slots that the nodes would have if they were idle */
  unsigned limit;         /* the value of -j, or 0 */
  bool force_remote;
  bool awaits_view;       /* the agent has not yet reported the remote slots */
  struct rules rules;
  unsigned busy[CHOICES]; /* number of lines in each state */
  struct known_command {
    char name[32];
    struct outcomes outcomes;
    struct question last_failure;
  } known[COMMANDS_KNOWN];
  struct node_outcomes { const struct known_command *command; char node[128]; struct outcomes outcomes; } on_nodes[OUTCOMES_KNOWN];
  unsigned known_count, on_nodes_count;
};

/* Chooses where a recipe line runs. If it stays because of earlier lines, sets the reason in `question`.
 * With `is_urgent`, a line that cannot leave does not wait for a local CPU. */
enum slots_choice slots_choose(struct slots *slots, struct question *question, bool is_urgent);
/* Returns how many lines make may run at once. */
unsigned slots_total(const struct slots *slots);
/* Returns that number for an idle cluster. */
unsigned slots_most(const struct slots *slots);

/* Records that a line has succeeded on a node. If it `is_retry`, the earlier returns no longer count. */
void slots_learn_success(struct slots *slots, const struct question *question, bool is_retry);
void slots_learn_end(struct slots *slots, const struct question *question, double seconds, bool is_remote);
/* Records that a line has wasted its time on a node. */
void slots_learn_failure(struct slots *slots, const struct question *question);
/* Lists the nodes on which the command mostly fails, separated by commas. */
void slots_excluded(const struct slots *slots, const char *command, char *names, size_t size);

/* Returns how many recipes this build may run on other nodes. This is the sum of the free slots in the agent's load report and the
 * `busy` slots that the build already uses. The result is limited to two per remote CPU, because an outdated report may still show the
 * busy slots as free. */
unsigned slots_away_in(const char *json, size_t length, unsigned busy);

#endif
