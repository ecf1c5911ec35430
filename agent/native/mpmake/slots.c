#define _GNU_SOURCE
#include "slots.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Running a recipe remotely adds several milliseconds, so commands that are faster than this run locally. */
#define WORTH_THE_WAY_SECONDS 0.02

/* Two slots per remote CPU: one for the running recipe, and one for the next, so that the CPU does not idle. */
#define PLACES_PER_PROCESSOR 2

/* Brief lines have a limit too, because one that sorts or copies a large file looks like the others. */
#define BRIEF_PER_PROCESSOR 4

/* A command avoids a node after this many failures there, and all nodes after four times as many, unless it succeeds more often. */
#define FAILURES_TOLERATED 2

/* Returns NULL if the table is full. */
static struct known_command *command_named(struct slots *slots, const char *name) {
  for (struct known_command *command = slots->known; command < slots->known + slots->known_count; command++)
    if (strcmp(command->name, name) == 0) return command;
  if (slots->known_count == COMMANDS_KNOWN) return NULL;
  struct known_command *command = &slots->known[slots->known_count++];
  snprintf(command->name, sizeof command->name, "%.31s", name);
  command->seconds = -1;
  return command;
}

static bool mostly_fails(struct outcomes outcomes, unsigned tolerated) { return outcomes.failures >= tolerated && outcomes.failures > outcomes.successes; }

static unsigned limited(const struct slots *slots, unsigned total) { return slots->limit > 0 && slots->limit < total ? slots->limit : total; }

unsigned slots_total(const struct slots *slots) { return limited(slots, slots->here + slots->away); }

unsigned slots_most(const struct slots *slots) { return limited(slots, slots->here + slots->away_most); }

/* Prefers local slots, so that the first job and builds without parallelism run locally. */
enum slots_choice slots_choose(struct slots *slots, struct question *question, bool is_urgent) {
  const unsigned *busy = slots->busy;
  const struct known_command *command = command_named(slots, question->command);
  /* A makefile can give make a jobserver with more tokens than the user's -j allows. */
  if (slots->limit > 0 && busy[CHOICE_HERE] + busy[CHOICE_BRIEF] + busy[CHOICE_AWAY] >= slots->limit) return CHOICE_WAIT;
  if (question->stay == STAY_NONE && command != NULL && !slots->force_remote && command->seconds >= 0 && command->seconds < WORTH_THE_WAY_SECONDS) question->stay = STAY_SHORT;
  if (question->stay == STAY_SHORT) return busy[CHOICE_BRIEF] < BRIEF_PER_PROCESSOR * slots->here ? CHOICE_BRIEF : CHOICE_WAIT;
  const bool is_avoided = command != NULL && command->outcomes.failures > 0 && question->stay == STAY_NO_NODE;
  if (is_avoided || (question->stay == STAY_NONE && command != NULL && !slots->force_remote && mostly_fails(command->outcomes, 4 * FAILURES_TOLERATED))) {
    question->stay = command->last_failure.stay;
    strcpy(question->node, command->last_failure.node);
    strcpy(question->detail, command->last_failure.detail);
  }
  /* A forced line asks even if the nodes seem full, because their report may still count the previous line. */
  const unsigned away = slots->force_remote && slots->away == 0 && slots->away_most > 0 ? 1 : slots->away;
  if (question->stay == STAY_NONE && slots->force_remote && away == 0) question->stay = STAY_NO_NODE;
  const bool may_leave = question->stay == STAY_NONE && away > 0;
  if (busy[CHOICE_HERE] < slots->here && !(may_leave && slots->force_remote)) return CHOICE_HERE;
  if (!may_leave) return is_urgent ? CHOICE_HERE : CHOICE_WAIT;
  return busy[CHOICE_AWAY] < away ? CHOICE_AWAY : CHOICE_WAIT;
}

void slots_learn_time(struct slots *slots, const char *name, double seconds) {
  struct known_command *command = command_named(slots, name);
  if (command != NULL) command->seconds = command->seconds < 0 ? (float)seconds : command->seconds + (float)(seconds - command->seconds) / 4;
}

static void learn_outcome(struct slots *slots, const struct question *question, bool has_failed) {
  struct known_command *command = command_named(slots, question->command);
  unsigned at = 0;
  if (command == NULL) return;
  if (has_failed) command->last_failure = *question;
  ++*(has_failed ? &command->outcomes.failures : &command->outcomes.successes);
  while (at < slots->on_nodes_count && (slots->on_nodes[at].command != command || strcmp(slots->on_nodes[at].node, question->node) != 0)) at++;
  if (at == OUTCOMES_KNOWN || question->node[0] == '\0') return;
  if (at == slots->on_nodes_count) slots->on_nodes_count++;
  slots->on_nodes[at].command = command;
  strcpy(slots->on_nodes[at].node, question->node);
  ++*(has_failed ? &slots->on_nodes[at].outcomes.failures : &slots->on_nodes[at].outcomes.successes);
}

void slots_learn_success(struct slots *slots, const struct question *question) { learn_outcome(slots, question, false); }

void slots_learn_failure(struct slots *slots, const struct question *question) { learn_outcome(slots, question, true); }

void slots_excluded(const struct slots *slots, const char *command, char *names, size_t size) {
  size_t length = 0;
  for (unsigned at = 0; at < slots->on_nodes_count && !slots->force_remote; at++) {
    const char *node = slots->on_nodes[at].node;
    if (!mostly_fails(slots->on_nodes[at].outcomes, FAILURES_TOLERATED) || strcmp(slots->on_nodes[at].command->name, command) != 0 || length + strlen(node) + 2 > size) continue;
    length += (size_t)sprintf(names + length, "%s%s", length == 0 ? "" : ",", node);
  }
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
