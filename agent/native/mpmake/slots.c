#define _GNU_SOURCE
#include "slots.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
  return command;
}

static bool mostly_fails(struct outcomes outcomes, unsigned tolerated) { return outcomes.failures >= tolerated && outcomes.failures > outcomes.successes; }

static bool avoids(const struct node_outcomes *entry, const char *command) {
  return mostly_fails(entry->outcomes, FAILURES_TOLERATED) && strcmp(entry->command->name, command) == 0;
}

static bool avoids_all_nodes(const struct known_command *command) { return command != NULL && mostly_fails(command->outcomes, 4 * FAILURES_TOLERATED); }

/* Returns true if earlier returns keep the line from some or all nodes. */
static bool is_doubted(struct slots *slots, const struct rule *rule, const struct question *question) {
  for (const struct node_outcomes *entry = slots->on_nodes; entry < slots->on_nodes + slots->on_nodes_count; entry++)
    if (avoids(entry, question->command)) return true;
  return rule_keeps_returning(rule) || avoids_all_nodes(command_named(slots, question->command));
}

static bool starts_retry(struct slots *slots, struct rule *rule, struct question *question) {
  if (slots->force_remote || question->runs_once) return false;
  const bool is_candidate = question->stay == STAY_NONE ? is_doubted(slots, rule, question) : question->may_leave_again && question->stay != STAY_NO_NODE;
  return question->is_retry = is_candidate && rule_starts_retry(rule);
}

static unsigned limited(const struct slots *slots, unsigned total) { return slots->limit > 0 && slots->limit < total ? slots->limit : total; }

unsigned slots_total(const struct slots *slots) { return limited(slots, slots->here + slots->away); }

unsigned slots_most(const struct slots *slots) { return limited(slots, slots->here + slots->away_most); }

static unsigned brief_count(const struct slots *slots) {
  return slots->busy[CHOICE_BRIEF] + slots->busy[CHOICE_TRIAL] + slots->busy[CHOICE_OVERDUE];
}

/* Only one untimed line starts for each CPU. If such lines turn out to be long, the next ones go to the nodes. */
static enum slots_choice choose_for_short(const struct slots *slots, const struct rule *rule, struct question *question) {
  const unsigned *busy = slots->busy;
  const bool is_trial = rule->seconds == 0 && question->stay == STAY_NONE;
  if (is_trial && busy[CHOICE_OVERDUE] >= slots->here && busy[CHOICE_AWAY] < slots->away) return CHOICE_AWAY;
  if (brief_count(slots) >= BRIEF_PER_PROCESSOR * slots->here || (is_trial && busy[CHOICE_TRIAL] >= slots->here)) return CHOICE_WAIT;
  if (question->returns == 0) question->stay = STAY_SHORT;
  return is_trial ? CHOICE_TRIAL : CHOICE_BRIEF;
}

/* CMake's progress message changes a shared file before each compilation. If it waited for a local CPU, the nodes would get no work. */
static bool may_run_beside(const struct slots *slots, const struct rule *rule) {
  return rule->seconds < UTILITY_SECONDS && brief_count(slots) < slots->here;
}

/* Returns the earlier line whose return from a node explains why this one stays, or NULL. */
static const struct question *precedent_for(struct slots *slots, const struct rule *rule, const struct question *question) {
  const struct known_command *command = command_named(slots, question->command);
  if (question->runs_once) return NULL;
  if (command != NULL && command->outcomes.failures > 0 && question->stay == STAY_NO_NODE) return &command->last_failure;
  if (question->stay != STAY_NONE || slots->force_remote || question->returns > 0) return NULL;
  if (avoids_all_nodes(command)) return &command->last_failure;
  return rule_keeps_returning(rule) ? &rule->last_return : NULL;
}

/* Prefers local slots, so that the first job and builds without parallelism run locally. */
enum slots_choice slots_choose(struct slots *slots, struct question *question, bool is_urgent) {
  const unsigned *busy = slots->busy;
  struct rule *rule = rule_of(&slots->rules, question);
  const bool is_forced = slots->force_remote || question->runs_once;
  /* A makefile can give make a jobserver with more tokens than the user's -j allows. */
  const unsigned started = busy[CHOICE_HERE] + brief_count(slots) + busy[CHOICE_ASLEEP] + busy[CHOICE_AWAY];
  if (slots->limit > 0 && started >= slots->limit) return CHOICE_WAIT;
  if (question->runs_once && slots->awaits_view) return CHOICE_WAIT;
  const bool may_be_short = !is_forced && (question->stay == STAY_NONE || (question->command[0] == '\0' && question->stay != STAY_JOBSERVER));
  if (question->stay == STAY_SHORT || (may_be_short && rule_is_short(rule, question))) return choose_for_short(slots, rule, question);
  /* A forced line asks even if the nodes seem full, because their report may still count the previous line. */
  const unsigned away = is_forced && slots->away == 0 && slots->away_most > 0 ? 1 : slots->away;
  const struct question *precedent = precedent_for(slots, rule, question);
  const bool may_leave = question->stay == STAY_NONE && precedent == NULL && away > 0;
  /* An overdue or sleeping line does not block the lines that must stay, because it may be waiting for one of them. */
  const bool has_cpu = busy[CHOICE_HERE] + (may_leave ? busy[CHOICE_OVERDUE] + busy[CHOICE_ASLEEP] : 0) < slots->here;
  const bool has_node = busy[CHOICE_AWAY] < away;
  if (may_leave && (is_forced || !has_cpu)) {
    if (has_node) starts_retry(slots, rule, question);
    return has_node ? CHOICE_AWAY : CHOICE_WAIT;
  }
  const bool is_returned = precedent == &rule->last_return || (question->returns > 0 && question->stay == STAY_IN_PLACE);
  if (!has_cpu && !is_urgent && !(is_returned && may_run_beside(slots, rule))) {
    question->has_missed_node |= has_node;
    return has_node && starts_retry(slots, rule, question) ? CHOICE_AWAY : CHOICE_WAIT;
  }
  /* The reason is set only now, because the successes of other lines can still let a waiting line leave. */
  if (question->stay == STAY_NONE && is_forced) question->stay = STAY_NO_NODE;
  if (precedent != NULL) {
    question->stay = precedent == &rule->last_return ? STAY_RETURNING : precedent->stay;
    strcpy(question->node, precedent == &rule->last_return ? "" : precedent->node);
    strcpy(question->detail, precedent->detail);
  }
  return has_cpu || is_urgent ? CHOICE_HERE : CHOICE_BRIEF;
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

/* A success on a node that was never avoided tells nothing about those that are. */
static void forget_returns(struct slots *slots, const struct question *question) {
  struct known_command *command = command_named(slots, question->command);
  struct rule *rule = rule_of(&slots->rules, question);
  struct node_outcomes *end = slots->on_nodes + slots->on_nodes_count;
  bool was_avoided = avoids_all_nodes(command);
  for (const struct node_outcomes *entry = slots->on_nodes; entry < end; entry++)
    was_avoided |= avoids(entry, question->command) && strcmp(entry->node, question->node) == 0;
  for (struct node_outcomes *entry = slots->on_nodes; was_avoided && entry < end; entry++)
    if (entry->command == command) entry->outcomes.failures = 0;
  if (was_avoided) command->outcomes.failures = 0;
  rule->returns = 0;
  rule->discarded_seconds = 0;
  if (!is_doubted(slots, rule, question)) rule->doubted_lines = rule->retried_at = 0;
}

void slots_learn_success(struct slots *slots, const struct question *question, bool is_retry) {
  if (is_retry) forget_returns(slots, question);
  learn_outcome(slots, question, false);
}

void slots_learn_end(struct slots *slots, const struct question *question, double seconds, bool is_remote) {
  struct rule *rule = rule_of(&slots->rules, question);
  rule_learn_time(rule, seconds, is_remote);
  rule->doubted_lines += (question->returns > 0 && !is_remote) || is_doubted(slots, rule, question);
}

void slots_learn_failure(struct slots *slots, const struct question *question) { learn_outcome(slots, question, true); }

void slots_excluded(const struct slots *slots, const char *command, char *names, size_t size) {
  size_t length = 0;
  for (unsigned at = 0; at < slots->on_nodes_count && !slots->force_remote; at++) {
    const char *node = slots->on_nodes[at].node;
    if (!avoids(&slots->on_nodes[at], command) || length + strlen(node) + 2 > size) continue;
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
