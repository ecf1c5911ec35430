#define _GNU_SOURCE
#include "stale.h"

#include <inttypes.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "../client/architecture.h"
#include "../common/words.h"
#include "programs.h"

#define MAX_SHOWN_CHANGES 10
#define MAX_CHANGES 1000

/* The results before a setting with this name count as made with the settings that are in force there. */
#define KEPT "--keep-finished"

struct check {
  struct dispatch *dispatch;
  struct journal *journal;
  uint32_t kept_at;
  const char *other_directory;
  struct buffer records; /* for the journal */
};

static const char *shown_name(const char *name) { return name + strspn(name, INPUT_PREFIX); }

static void add_change(struct dispatch *dispatch, const char *prefix, const char *name, size_t length) {
  struct buffer *changes = &dispatch->changes;
  char text[PATH_MAX], *copy;
  snprintf(text, sizeof text, "%s%.*s", prefix, (int)length, name);
  const size_t count = changes->length / sizeof copy;
  for (size_t i = 0; i < count && count < MAX_CHANGES; i++) {
    const char *known = ((char **)changes->data)[i];
    if (strcmp(known, text) == 0 || (text[0] == '$' && strncmp(known, "--env ", 6) == 0 && strcmp(known + 6, text + 1) == 0)) return;
  }
  if (count >= MAX_CHANGES) return;
  copy = must(strdup(text));
  buffer_add(changes, &copy, sizeof copy);
}

static const struct setting *setting_for(const struct check *check, const char *name, uint32_t position) {
  return journal_setting(check->journal, name, position > check->kept_at ? position : check->kept_at);
}

/* The value of --env has a word NAME=DIGEST for each variable, with a space before it. */
static void add_missing_variables(struct check *check, const char *variables, const char *others) {
  for (const char *at = variables; at[0] != '\0' && at[1] != '\0'; at += 1 + strcspn(at + 1, " "))
    if (memmem(others, strlen(others), at, strcspn(at + 1, " ") + 1) == NULL) add_change(check->dispatch, "--env ", at + 1, strcspn(at + 1, "= "));
}

static bool has_value(const struct setting *setting, const char *value) { return setting != NULL && strcmp(setting->value, value) == 0; }

static void record(struct check *check, const char *name, const char *value) {
  if (!has_value(journal_setting(check->journal, name, UINT32_MAX), value)) journal_format_setting(&check->records, name, value);
}

static void check_option(struct check *check, const char *name, const char *value) {
  const struct tasks *tasks = &check->dispatch->tasks;
  uint32_t checked_for = 0;
  for (const struct task *task = tasks->all; task < tasks->all + tasks->count; task++) {
    if (task->result != RESULT_DONE || task->position == checked_for) continue;
    const struct setting *before = setting_for(check, name, checked_for = task->position);
    if (before == NULL || strcmp(before->value, value) == 0) continue;
    if (strcmp(name, DIRECTORY_SETTING) == 0) check->other_directory = before->value;
    if (strcmp(name, "--env") != 0) add_change(check->dispatch, "", name, strlen(name));
    else {
      add_missing_variables(check, value, before->value);
      add_missing_variables(check, before->value, value);
    }
  }
  record(check, name, value);
}

static void add_word(struct buffer *text, const char *word, size_t length) {
  buffer_add8(text, ' ');
  for (size_t i = 0; i < length; i++) buffer_add8(text, (uint8_t)word[i] <= ' ' ? '?' : (uint8_t)word[i]);
}

static void add_variable(struct buffer *text, char **environment, const char *word) {
  char *name = must(strndup(word, strcspn(word, "="))), digest[16];
  add_word(text, name, strlen(name));
  buffer_add(text, digest, (size_t)snprintf(digest, sizeof digest, "=%08" PRIx32, variable_digest(environment, name)));
  free(name);
}

static void check_options(struct check *check) {
  const struct dispatch *dispatch = check->dispatch;
  struct buffer variables = {0}, shell = {0};
  for (char **each = dispatch->list->variables; *each != NULL; each++) add_variable(&variables, dispatch->shell.environment, *each);
  /* bash, /bin/bash and /usr/bin/env bash are one shell. */
  for (char *const *each = dispatch->shell.words; *each != NULL; each++) {
    if (is_assignment(*each)) add_variable(&shell, (char *[]){*each, NULL}, *each);
    else if (strcmp(last_part(*each), "env") != 0) add_word(&shell, last_part(*each), strlen(last_part(*each)));
  }
  buffer_add8(&variables, '\0');
  buffer_add8(&shell, '\0');
  check_option(check, DIRECTORY_SETTING, check->journal->working_directory);
  check_option(check, "--env", (char *)variables.data);
  check_option(check, "--shell", (char *)shell.data + 1);
  check_option(check, "--architecture", architecture_or_own(dispatch->job.architecture));
  free(variables.data);
  free(shell.data);
}

/* A program that was missing when its task started, and whose task has succeeded, has been built by the tasks. */
static void find_built(const struct check *check, struct program *program, uint32_t position) {
  const struct setting *before = journal_setting(check->journal, program->name, position);
  program->is_ignored |= has_value(before, VERSION_MISSING) && before->position <= position;
}

static void check_program(struct check *check, struct program *program, uint32_t position) {
  if (program->checked_for == position) return;
  program->checked_for = position;
  find_built(check, program, position);
  const struct setting *before = setting_for(check, program->name, position);
  const bool is_comparable = !program->is_ignored && before != NULL && !has_value(before, VERSION_MISSING) && strcmp(program->value, VERSION_MISSING) != 0;
  const char *name = shown_name(program->name);
  if (has_value(before, VERSION_UNKNOWN) || (is_comparable && versions_differ(before->value, program->value)))
    add_change(check->dispatch, "", name, strlen(name));
  struct program **callees = (struct program **)program->callees.data;
  for (size_t i = 0; i < program->callees.length / sizeof *callees; i++) check_program(check, callees[i], position);
}

static void record_program(struct check *check, const struct program *program) {
  const struct setting *last = journal_setting(check->journal, program->name, UINT32_MAX);
  const bool is_compared = program->value[0] != '\0' && !program->is_ignored;
  if (has_value(last, VERSION_UNKNOWN)) record(check, program->name, is_compared ? program->value : VERSION_MISSING);
  /* A program that has been removed may return as it was. */
  else if (is_compared && (last == NULL || strcmp(program->value, VERSION_MISSING) != 0)) record(check, program->name, program->value);
}

static void check_programs(struct check *check) {
  struct dispatch *dispatch = check->dispatch;
  struct programs programs;
  programs_find(&programs, &dispatch->tasks, dispatch->shell.environment, dispatch->working_directory);
  const struct program_use *uses = (struct program_use *)programs.uses.data;
  const size_t count = programs.uses.length / sizeof *uses;
  for (size_t i = 0; i < count; i++)
    if (uses[i].task->result == RESULT_DONE) find_built(check, uses[i].program, uses[i].task->position);
  for (size_t i = 0; i < count; i++)
    if (uses[i].task->result == RESULT_DONE) check_program(check, uses[i].program, uses[i].task->position);
  struct program **all = (struct program **)programs.all.data;
  for (size_t i = 0; i < programs.all.length / sizeof *all; i++) record_program(check, all[i]);
  watch_begin(&dispatch->watch, &dispatch->tasks, &programs);
  if (programs.shared_file != NULL) appenders_begin(&dispatch->appenders, programs.shared_file);
  programs_free(&programs);
}

static void report_changes(const struct check *check, bool is_dry_run) {
  struct dispatch *dispatch = check->dispatch;
  struct progress *progress = &dispatch->progress;
  char **changes = (char **)dispatch->changes.data, path[PATH_MAX];
  const size_t count = dispatch->changes.length / sizeof *changes;
  for (size_t i = 0; i < count && i < MAX_SHOWN_CHANGES; i++) {
    if (strcmp(changes[i], DIRECTORY_SETTING) != 0) report_note(progress, "%s has changed since the finished tasks ran", changes[i]);
    else report_note(progress, "the results in %s are from another working directory, %s", check->journal->directory, journal_resolve(check->journal, check->other_directory, path));
  }
  if (count > MAX_SHOWN_CHANGES) report_note(progress, "%s%zu more have changed; --dry-run --json names them", count == MAX_CHANGES ? "at least " : "", count - MAX_SHOWN_CHANGES);
  if (dispatch->list->keep_finished) return;
  report_note(progress, "%s, because old and new results would be mixed", is_dry_run ? "the list would be refused" : "no task was started");
  fprintf(stderr, STALE_REMEDY "%s\n",
          check->other_directory != NULL ? "; or continue there, or use --output DIR for separate results" : "");
}

bool stale_check(struct dispatch *dispatch, bool is_dry_run) {
  struct check check = {.dispatch = dispatch, .journal = &dispatch->journal};
  if (check.journal->file == NULL) return true;
  const struct setting *kept = journal_setting(check.journal, KEPT, UINT32_MAX);
  check.kept_at = kept == NULL ? 0 : kept->position;
  check_options(&check);
  check_programs(&check);
  const bool is_stale = dispatch->changes.length > 0, may_run = !is_stale || dispatch->list->keep_finished;
  if (is_stale) report_changes(&check, is_dry_run);
  if (is_stale) journal_format_setting(&check.records, KEPT, "");
  if (may_run && !is_dry_run && !journal_add_settings(check.journal, &check.records)) journal_fail("write the journal in", check.journal->directory);
  free(check.records.data);
  journal_forget_settings(check.journal);
  /* Each task is a fork of this process, and must not get slower with the length of the list. */
  malloc_trim(0);
  return may_run;
}

void stale_stop(struct dispatch *dispatch, const char *name) {
  name = shown_name(name);
  add_change(dispatch, "", name, strlen(name));
  if (!dispatch->progress.is_stale) report_note(&dispatch->progress, "stopping: %s has changed while the list was running", name);
  dispatch->progress.is_stale = dispatch->has_failed = true;
}
