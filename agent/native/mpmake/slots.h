/* Counts the local and remote slots and chooses where each recipe line runs. Does no I/O. */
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

enum slots_choice { CHOICE_WAIT, CHOICE_HERE, CHOICE_HERE_FREE /* without a slot */, CHOICE_AWAY };

/* `held` is set if the request comes from inside a line that already holds a slot. */
enum slots_choice slots_choose(const struct slots *slots, enum recipe_place place, const char *command, bool held);
void slots_learn(struct slots *slots, const char *command, double seconds);

/* Returns the number of remote slots from a LoadView in JSON: the free slots of the other live members, plus the `busy` ones that this
 * build holds. The result is limited to two per remote CPU, because an outdated view still shows this build's slots as free. */
unsigned slots_away_in(const char *json, size_t length, unsigned busy);

#endif
