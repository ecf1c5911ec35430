#define _GNU_SOURCE
#include "slots.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Running a recipe remotely adds several milliseconds, so commands that are faster than this run locally. */
#define WORTH_THE_WAY_SECONDS 0.02

/* Two slots per remote CPU: one for the running recipe, and one for the next, so that the CPU does not idle. */
#define PLACES_PER_PROCESSOR 2

static int find(const struct slots *slots, const char *command) {
  for (unsigned i = 0; i < slots->known_count; i++)
    if (strcmp(slots->known[i].name, command) == 0) return (int)i;
  return -1;
}

/* Prefers local slots, so that the first job and builds without parallelism always run locally. */
enum slots_choice slots_choose(const struct slots *slots, enum recipe_place place, const char *command, bool held) {
  const int known = find(slots, command);
  if (held) return CHOICE_HERE_FREE;
  if (known >= 0 && slots->known[known].seconds < WORTH_THE_WAY_SECONDS) return CHOICE_HERE_FREE;
  if (slots->here_busy < slots->here) return CHOICE_HERE;
  if (place == RECIPE_ANYWHERE && slots->away_busy < slots->away) return CHOICE_AWAY;
  return CHOICE_WAIT;
}

void slots_learn(struct slots *slots, const char *command, double seconds) {
  int at = find(slots, command);
  if (at < 0) {
    if (slots->known_count == COMMANDS_KNOWN) return;
    at = (int)slots->known_count++;
    snprintf(slots->known[at].name, sizeof slots->known[at].name, "%.31s", command);
    slots->known[at].seconds = (float)seconds;
    return;
  }
  slots->known[at].seconds += (float)(seconds - slots->known[at].seconds) / 4;
}

/* Returns the position after `"key":` in the text, or NULL. */
static const char *behind_key(const char *text, const char *key) {
  char quoted[40];
  snprintf(quoted, sizeof quoted, "\"%s\":", key);
  const char *at = strstr(text, quoted);
  return at == NULL ? NULL : at + strlen(quoted);
}

static bool text_is(const char *object, const char *key, const char *value) {
  const char *at = behind_key(object, key);
  const size_t length = strlen(value);
  return at != NULL && at[0] == '"' && strncmp(at + 1, value, length) == 0 && at[1 + length] == '"';
}

static bool flag(const char *object, const char *key) {
  const char *at = behind_key(object, key);
  return at != NULL && strncmp(at, "true", 4) == 0;
}

static unsigned count_of(const char *member, const char *key) {
  const char *at = behind_key(member, key);
  return at == NULL ? 0 : (unsigned)strtoul(at, NULL, 10);
}

static bool takes_jobs(const char *member, const char *self) {
  if (text_is(member, "name", self) || !text_is(member, "state", "alive")) return false;
  return !flag(member, "blocked") && !flag(member, "draining") && !flag(member, "drained") && !flag(member, "leaving");
}

/* Scans the agent's JSON load report, in which each object at depth 2 describes one cluster member. */
unsigned slots_away_in(const char *json, size_t length, unsigned busy) {
  char self[256] = "";
  unsigned depth = 0, total = busy, most = 0;
  size_t start = 0;
  bool quoted = false;
  char member[4096];
  for (size_t i = 0; i < length; i++) {
    if (!quoted && depth == 1 && self[0] == '\0' && length - i > 8 && strncmp(json + i, "\"own\":\"", 7) == 0) snprintf(self, sizeof self, "%.*s", (int)strcspn(json + i + 7, "\""), json + i + 7);
    if (quoted) {
      if (json[i] == '\\') i++;
      else if (json[i] == '"') quoted = false;
    } else if (json[i] == '"') quoted = true;
    else if (json[i] == '{' && ++depth == 2) start = i;
    else if (json[i] == '}' && depth-- == 2 && i - start < sizeof member) {
      memcpy(member, json + start, i - start);
      member[i - start] = '\0';
      if (!takes_jobs(member, self)) continue;
      total += count_of(member, "freeSlots");
      most += PLACES_PER_PROCESSOR * count_of(member, "cores");
    }
  }
  return total < most ? total : most;
}
