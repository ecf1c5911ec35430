/* Collects a command's ties and adds them to the request. docs/design/jobs.md explains the rules. */
#define _GNU_SOURCE
#include "ties.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "architecture.h"

/* The agent accepts no more (agent/cluster/jobs/ties.ts). */
#define MAX_TIES 4096

void tie_stay(struct ties *ties, const char *format, ...) {
  if (ties->stay[0] != '\0') return;
  ties->script.is_stopped = true;
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(ties->stay, sizeof ties->stay, format, arguments);
  va_end(arguments);
  const size_t used = strlen(ties->stay);
  if (ties->source != NULL) snprintf(ties->stay + used, sizeof ties->stay - used, " (%s)", ties->source);
}

void tie_add(struct ties *ties, enum tie_kind kind, const char *path) {
  static const char *const kinds[] = {"same", "shared", "tree", "utility", "no-program"};
  struct buffer tie = {0};
  if (ties->count == MAX_TIES) {
    tie_stay(ties, "the command names more than %d paths to compare", MAX_TIES);
    return;
  }
  json_text(&tie, "kind", kinds[kind]);
  json_text(&tie, "path", path);
  if (ties->source != NULL) json_text(&tie, "source", ties->source);
  buffer_add(&tie, "},", 2);
  if (ties->count == 0 || memmem(buffer_bytes(&ties->list), ties->list.length, buffer_bytes(&tie), tie.length) == NULL) {
    buffer_add(&ties->list, buffer_bytes(&tie), tie.length);
    ties->count++;
  }
  free(tie.data);
}

bool tie_is_first_visit(struct ties *ties, const char *name) {
  struct buffer *visited = &ties->visited;
  const size_t known = visited->length;
  buffer_add8(visited, '\0');
  buffer_add(visited, name, strlen(name) + 1);
  if (memmem(visited->data, known, visited->data + known, visited->length - known) == NULL) return true;
  visited->length = known;
  return false;
}

struct tie_context tie_enter_file(struct ties *ties, const char *path) {
  const struct tie_context context = {ties->source, ties->guesses, ties->in_guess, ties->in_variable, ties->builds_paths};
  ties->source = script_format(&ties->script, "in %s", last_part(path));
  ties->guesses = 0;
  ties->in_guess = ties->in_variable = ties->builds_paths = false;
  ties->runs_other = true;
  return context;
}

void tie_leave_file(struct ties *ties, struct tie_context context) {
  ties->source = context.source;
  ties->guesses = context.guesses;
  ties->in_guess = context.in_guess;
  ties->in_variable = context.in_variable;
  ties->builds_paths = context.builds_paths;
}

static void find_ties(struct ties *ties) {
  const struct run_options *options = ties->options;
  char here[PATH_MAX], directory[PATH_MAX];
  if (getcwd(here, sizeof here) == NULL || !join_path(here, options->directory != NULL ? options->directory : "", directory)) {
    tie_stay(ties, "the working directory has no usable path");
    return;
  }
  ties->script.scope.directories[ties->script.scope.directory_count++] = script_keep(&ties->script, strdup(directory));
  if (options->arguments[0] != NULL) {
    /* Without these options, the agent's own check of the working directory suffices. */
    if (options->directory != NULL || options->best) tie_resolved(ties, TIE_SHARED, directory);
    tie_command(ties, options->arguments);
    if (ties->script.exceeded != NULL) tie_stay(ties, "the command %s", ties->script.exceeded);
  }
  ties->source = "--output";
  if (options->detach) tie_path(ties, options->output != NULL ? options->output : "mexec-0.out");
  tie_environment(ties);
  tie_descriptors(ties);
}

void ties_add(const struct run_options *options, struct buffer *request) {
  if (options->stay != NULL) json_text(request, "stay", options->stay);
  if (options->recipe || options->stay != NULL) return;
  for (char **each = options->arguments; *each != NULL; each++) {
    const int descriptor = descriptor_in_path(*each);
    if (descriptor < 0) continue;
    json_number(request, "descriptor", (uint64_t)descriptor);
    return;
  }
  /* A migratable job can leave the node that the user has chosen. */
  const bool has_named_nodes = options->nodes != NULL && !options->migratable;
  if (has_named_nodes || options->all || architecture_is_foreign(options->architecture)) return;
  struct ties ties = {.options = options, .script.on_command = tie_script_command};
  ties.script.environment = options->environment != NULL ? options->environment : environ;
  find_ties(&ties);
  if (ties.stay[0] != '\0') json_text(request, "stay", ties.stay);
  else if (ties.count > 0) {
    buffer_add(request, ",\"ties\":[", 9);
    buffer_add(request, buffer_bytes(&ties.list), ties.list.length - 1);
    buffer_add8(request, ']');
  }
  script_reset(&ties.script);
  free(ties.list.data);
  free(ties.visited.data);
  free(ties.loader_cache.data);
}
