#define _GNU_SOURCE
#include "watch.h"

#include <stdlib.h>
#include <string.h>

#include "programs.h"
#include "stale.h"

/* After a task of this length, a request to the file server costs nothing in comparison. */
#define LONG_TASK_MS 1000

struct watched_file {
  size_t name, path; /* offsets in `texts` */
  uint64_t stamp;
  char version[VERSION_BYTES];
  uint32_t users, running;
  bool is_input, may_be_written, follows_build; /* as in struct program */
  bool has_results;
  bool was_written; /* it has changed during a task that may have written it */
  bool was_spared;  /* a task has succeeded without touching it, so the tasks do not write it */
  bool has_changed, is_marked; /* the list has stopped for it, and the journal says so */
};

enum file_event { FILE_UNTOUCHED, FILE_TOUCHED, FILE_CHANGED };

static size_t add_text(struct list_watch *watch, const char *text) {
  const size_t offset = watch->texts.length;
  buffer_add(&watch->texts, text, strlen(text) + 1);
  return offset;
}

static const char *text_at(const struct list_watch *watch, size_t offset) { return (const char *)watch->texts.data + offset; }

static struct watched_file *file_at(const struct list_watch *watch, uint32_t index) { return (struct watched_file *)watch->files.data + index; }

static void mark_results(struct program *program) {
  if (program->has_results) return;
  program->has_results = true;
  struct program **callees = (struct program **)program->callees.data;
  for (size_t i = 0; i < program->callees.length / sizeof *callees; i++) mark_results(callees[i]);
}

static void add_file(struct list_watch *watch, struct program *program) {
  struct watched_file file = {.stamp = program->stamp, .is_input = program->is_input, .may_be_written = program->may_be_written,
                              .follows_build = program->follows_build, .has_results = program->has_results};
  file.name = add_text(watch, program->name);
  file.path = add_text(watch, program->path);
  strcpy(file.version, program->value);
  program->watch_index = (uint32_t)(watch->files.length / sizeof file);
  buffer_add(&watch->files, &file, sizeof file);
}

static void add_uses(struct list_watch *watch, const struct task *task, struct program *program) {
  if (program->watched_for == task) return;
  if (program->stamp != 0 && !program->is_ignored) {
    if (program->watched_for == NULL) add_file(watch, program);
    file_at(watch, program->watch_index)->users++;
    buffer_add(&watch->uses, &program->watch_index, sizeof program->watch_index);
  }
  program->watched_for = task;
  struct program **callees = (struct program **)program->callees.data;
  for (size_t i = 0; i < program->callees.length / sizeof *callees; i++) add_uses(watch, task, callees[i]);
}

void watch_begin(struct list_watch *watch, const struct tasks *tasks, const struct programs *programs) {
  const struct program_use *uses = (struct program_use *)programs->uses.data;
  const size_t count = programs->uses.length / sizeof *uses;
  for (size_t i = 0; i < count; i++)
    if (uses[i].task->result == RESULT_DONE) mark_results(uses[i].program);
  for (size_t index = 0, next = 0; index <= tasks->count; index++) {
    const size_t start = watch->uses.length / sizeof(uint32_t);
    buffer_add(&watch->starts, &start, sizeof start);
    for (; next < count && uses[next].task == &tasks->all[index]; next++)
      if (uses[next].task->result != RESULT_DONE) add_uses(watch, uses[next].task, uses[next].program);
  }
  const struct buffer *buffers[] = {&watch->files, &watch->texts, &watch->uses, &watch->starts};
  for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++) hide_from_children(buffers[i]->data, buffers[i]->length);
}

/* Returns NULL after the task's last file. */
static struct watched_file *file_of(const struct dispatch *dispatch, const struct task *task, size_t number) {
  const struct list_watch *watch = &dispatch->watch;
  const size_t *start = (size_t *)watch->starts.data + (task - dispatch->tasks.all);
  return start[0] + number < start[1] ? file_at(watch, ((uint32_t *)watch->uses.data)[start[0] + number]) : NULL;
}

/* A file that has been removed has not changed, because it may return as it was. Until then, its tasks fail by themselves. */
static enum file_event examine(const struct list_watch *watch, struct watched_file *file, bool asks_server) {
  const char *path = text_at(watch, file->path);
  const uint64_t stamp = file_stamp(path, asks_server);
  if (stamp == file->stamp) return FILE_UNTOUCHED;
  char version[VERSION_BYTES];
  if (file->is_input) version_of_input(path, &(uint64_t){version_has_digest(file->version) ? MAX_INPUT_BYTES : 0}, version);
  else version_of_program(path, version);
  if (strcmp(version, VERSION_MISSING) == 0) return FILE_TOUCHED;
  const bool has_changed = versions_differ(version, file->version);
  file->stamp = stamp;
  strcpy(file->version, version);
  return has_changed ? FILE_CHANGED : FILE_TOUCHED;
}

static void record(struct dispatch *dispatch, const struct watched_file *file, const char *version) {
  dispatch_record_setting(dispatch, text_at(&dispatch->watch, file->name), version);
}

static void stop_for(struct dispatch *dispatch, struct watched_file *file) {
  file->has_changed = true;
  stale_stop(dispatch, text_at(&dispatch->watch, file->name));
}

/* The first tasks can bring a file up to date together, as those that start with `make` do. */
static bool is_being_built(const struct watched_file *file) { return file->follows_build && !file->was_spared; }

/* Later runs take such an input for one that the tasks have created. They compare a program again, because a user may have changed it. */
static void note_written(struct dispatch *dispatch, struct watched_file *file) {
  if (file->is_input && !file->was_written) record(dispatch, file, VERSION_MISSING);
  file->was_written = true;
}

bool watch_task_starts(struct dispatch *dispatch, const struct task *task) {
  struct watched_file *file;
  for (size_t i = 0; (file = file_of(dispatch, task, i)) != NULL; i++) {
    if (examine(&dispatch->watch, file, false) != FILE_CHANGED) continue;
    /* Without a result of the old version, nothing can be mixed. */
    if (!file->has_results && file->running == 0) record(dispatch, file, file->version);
    else if (file->running > 0 && is_being_built(file)) note_written(dispatch, file);
    else stop_for(dispatch, file);
  }
  if (dispatch->has_failed) return false;
  for (size_t i = 0; (file = file_of(dispatch, task, i)) != NULL; i++) file->running++;
  return true;
}

/* Handles a change during a task that has just ended. */
static void take_change(struct dispatch *dispatch, struct watched_file *file, bool has_succeeded) {
  if (!has_succeeded && !file->has_results && file->running == 0) record(dispatch, file, file->version);
  else if (is_being_built(file) || (file->may_be_written && !file->was_spared && file->running == 0)) note_written(dispatch, file);
  /* The input of a single task mixes no results, and its program may have rewritten it. The next run reports the change. */
  else if (!file->is_input || file->users > 1 || file->has_results) stop_for(dispatch, file);
}

void watch_task_ends(struct dispatch *dispatch, const struct task *task, bool has_succeeded, int64_t elapsed_ms) {
  struct watched_file *file;
  for (size_t i = 0; (file = file_of(dispatch, task, i)) != NULL; i++) {
    file->running--;
    const enum file_event event = examine(&dispatch->watch, file, file->running == 0 || elapsed_ms >= LONG_TASK_MS);
    if (event == FILE_CHANGED && !file->has_changed) take_change(dispatch, file, has_succeeded);
    if (!has_succeeded) continue;
    if (event == FILE_UNTOUCHED && file->was_written && !file->follows_build && !file->has_changed) stop_for(dispatch, file);
    file->was_spared |= event == FILE_UNTOUCHED;
    file->has_results = true;
    /* The task may have used either version, so its result must stay stale if the old one returns. */
    if (file->has_changed && !file->is_marked) record(dispatch, file, VERSION_UNKNOWN);
    file->is_marked = file->has_changed;
  }
}
