#include "rules.h"

/* Running a recipe remotely adds several milliseconds, so lines that are faster than this run locally. */
#define WORTH_THE_WAY_SECONDS 0.02
/* A rule may return twice if that has cost this much, and otherwise CHEAP_RETURNS times. */
#define COSTLY_SECONDS 1
#define CHEAP_RETURNS 4

struct rule *rule_of(struct rules *rules, const struct question *question) {
  struct rule *rule = rules->known, *oldest = rule, *end = rule + rules->count;
  for (; rule < end && rule->key != question->rule; rule++)
    if (rule->last_use < oldest->last_use) oldest = rule;
  if (rule == end) {
    rule = rules->count < RULES_KNOWN ? &rules->known[rules->count++] : oldest;
    *rule = (struct rule){.key = question->rule};
  }
  rule->last_use = ++rules->uses;
  return rule;
}

void rule_learn_time(struct rule *rule, double seconds, bool is_remote) {
  rule->seconds = rule->seconds == 0 ? seconds : rule->seconds + (seconds - rule->seconds) / 4;
  if (is_remote) rule->accepted_seconds += seconds;
}

void rule_learn_return(struct rule *rule, const struct question *question, double seconds) {
  /* These reasons lie with one node, which slots.c then avoids. */
  if (question->stay == STAY_DIFFERENT || question->stay == STAY_UNWATCHED) return;
  /* These reasons seldom apply to the next line too. */
  if ((question->stay == STAY_FAILED || question->stay == STAY_DIRECTORY) && seconds < COSTLY_SECONDS) return;
  rule->returns++;
  rule->discarded_seconds += seconds;
  rule->last_return = *question;
}

bool rule_is_short(const struct rule *rule, const struct question *question) {
  return question->command[0] == '\0' ? rule->seconds < UTILITY_SECONDS : rule->seconds > 0 && rule->seconds < WORTH_THE_WAY_SECONDS;
}

bool rule_keeps_returning(const struct rule *rule) {
  const unsigned tolerated = rule->discarded_seconds < COSTLY_SECONDS ? CHEAP_RETURNS : 2;
  return rule->returns >= tolerated && rule->discarded_seconds > rule->accepted_seconds;
}

bool rule_starts_retry(struct rule *rule) {
  if (rule->doubted_lines <= 2 * rule->retried_at) return false;
  rule->retried_at = rule->doubted_lines;
  return true;
}
