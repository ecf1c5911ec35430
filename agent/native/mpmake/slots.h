/* Counts the local and remote job slots, and chooses on which kind of slot each line of a make recipe runs. Does no I/O. */
#ifndef PROVISION_SLOTS_H
#define PROVISION_SLOTS_H

#include <stdbool.h>
#include <stddef.h>

#include "../mpsh/recipe.h"

#define COMMANDS_KNOWN 256

struct slots {
  unsigned here, away;            /* number of local and remote slots */
  unsigned here_busy, away_busy;  /* number of slots in use */
  struct { char name[32]; float seconds; } known[COMMANDS_KNOWN]; /* moving average of each command's run time */
  unsigned known_count;
};

enum slots_choice { CHOICE_WAIT, CHOICE_HERE, CHOICE_HERE_FREE /* run locally without taking a slot */, CHOICE_AWAY };

/* Chooses where a recipe line runs. `held` is true if the line is part of another recipe line that already has a job slot. */
enum slots_choice slots_choose(const struct slots *slots, enum recipe_place place, const char *command, bool held);
void slots_learn(struct slots *slots, const char *command, double seconds);

/* Returns how many recipes this build may run on other nodes. This is the sum of the free slots in the agent's load report and the
 * `busy` slots that the build already uses. The result is limited to two per remote CPU, because an outdated report may still show the
 * busy slots as free. */
unsigned slots_away_in(const char *json, size_t length, unsigned busy);

#endif
