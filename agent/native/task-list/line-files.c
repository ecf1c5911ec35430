/* Finds the files that the lines of a list read by redirection, write or append to. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <string.h>

#include "../common/words.h"
#include "programs.h"

/* Unlike programs_resolve, this fails after a `cd` to an unknown directory, where each line may have its own file. */
static bool resolve_exactly(const struct programs *programs, const char *word, char path[PATH_MAX]) {
  if (word[0] != '/' && strstr(script_directory(&programs->script), UNKNOWN_TEXT) != NULL) return false;
  if (!programs_resolve(programs, word, path)) return false;
  return !is_listed("/dev/* /proc/* /sys/*", path) || is_listed("/dev/shm/*", path);
}

static void note_append(struct programs *programs, const char *word) {
  char path[PATH_MAX];
  if (!resolve_exactly(programs, word, path)) return;
  if (programs->caller != NULL) programs->caller->appends = true;
  if (programs->task->result == RESULT_DONE) return;
  struct program *file = programs_at(programs, path);
  if (file->first_appender == NULL) file->first_appender = programs->task;
  if (file->first_appender == programs->task) return;
  file->first_appender->shares_file = programs->task->shares_file = true;
  if (programs->shared_file == NULL) programs->shared_file = file->name;
}

/* A script is read with the variables of the first line that runs it, so the paths of its inputs could be wrong for the others. */
static void note_input(struct programs *programs, const char *word) {
  char path[PATH_MAX];
  if (programs->caller != NULL || !resolve_exactly(programs, word, path) || script_is_of_system(path)) return;
  const char *name = script_format(&programs->script, INPUT_PREFIX "%s", programs_at(programs, path)->name);
  struct program *input = programs_named(programs, name);
  if (input->path == NULL) input->path = must(strdup(path));
  input->is_input = true;
  programs_add_use(programs, input);
  buffer_add(&programs->line_inputs, &input, sizeof input);
}

void line_files_note_output(struct programs *programs, const char *word) {
  char path[PATH_MAX];
  if (programs_resolve(programs, word, path)) programs_at(programs, path)->is_ignored = true;
}

void line_files_take_arguments(struct programs *programs, char **words) {
  const bool copies = is_listed("cp mv ln install rsync", last_part(words[0])), is_tee = strcmp(last_part(words[0]), "tee") == 0;
  bool appends = false;
  for (char **each = words + 1; is_tee && *each != NULL; each++) appends |= is_listed("-a -ai -ia --append", *each);
  for (char **each = words + 1; *each != NULL; each++) {
    if (programs->caller == NULL) buffer_add(&programs->line_arguments, each, sizeof *each);
    if (appends && **each != '-') note_append(programs, *each);
    if (strcmp(each[-1], "-o") == 0 || is_tee || (copies && each[1] == NULL)) line_files_note_output(programs, *each);
    for (char **source = words + 1; copies && each[1] == NULL && source < each; source++)
      line_files_note_output(programs, script_format(&programs->script, "%s/%s", *each, last_part(*source)));
  }
}

void line_files_take_redirection(struct programs *programs, const struct redirection *redirection) {
  if (redirection->kind == REDIRECT_INPUT) note_input(programs, redirection->text);
  if (redirection->kind == REDIRECT_OUTPUT) line_files_note_output(programs, redirection->text);
  if (redirection->appends) note_append(programs, redirection->text);
}

/* Returns whether an argument names a file, also after an option as in --state=FILE. */
static bool names_file(const char *argument, const char *path) {
  const char *name = last_part(argument), *equals = strrchr(name, '=');
  return strcmp(equals != NULL ? equals + 1 : name, last_part(path)) == 0;
}

void line_files_end_line(struct programs *programs) {
  struct program **inputs = (struct program **)programs->line_inputs.data;
  char **arguments = (char **)programs->line_arguments.data;
  for (size_t i = 0; i < programs->line_inputs.length / sizeof *inputs; i++)
    for (size_t k = 0; k < programs->line_arguments.length / sizeof *arguments; k++)
      inputs[i]->may_be_written |= names_file(arguments[k], inputs[i]->path);
  programs->line_inputs.length = programs->line_arguments.length = 0;
}

void line_files_read_inputs(struct programs *programs) {
  uint64_t budget = MAX_INPUT_BYTES;
  for (size_t i = 0; i < programs->all.length / sizeof(struct program *); i++) {
    struct program *input = ((struct program **)programs->all.data)[i];
    if (!input->is_input) continue;
    input->is_ignored = programs_named(programs, input->name + strlen(INPUT_PREFIX))->is_ignored;
    if (input->is_ignored) continue;
    input->stamp = file_stamp(input->path, false);
    version_of_input(input->path, &budget, input->value);
  }
}
