/* Finds the variables of the environment that the lines of a list expand, also in their scripts and functions. */
#define _GNU_SOURCE
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "../client/environment.h"
#include "../client/ties.h"
#include "programs.h"

/* These differ between logins, and do not select the work. Scripts expand the search paths to extend them. */
static const char incidental_variables[] =
    "PATH *LIBRARY_PATH *INCLUDE_PATH CPATH PYTHONPATH CLASSPATH GOPATH NODE_PATH PKG_CONFIG_PATH CMAKE_PREFIX_PATH "
    "TMPDIR USER LOGNAME HOST HOSTNAME *SHLVL OMP_NUM_THREADS MEXEC_* SLURM_*";

uint32_t variable_digest(char **environment, const char *name) {
  unsigned __int128 hash = hash_more(HASH_START, name, strlen(name));
  const char *value = NULL;
  /* A shell takes the last of several values. */
  for (char **each = environment; *each != NULL; each++) {
    const bool is_named = variable_in((char *[]){*each, NULL}, name) != NULL || is_exported_function(*each, name);
    if (is_named) value = strchr(*each, '=');
  }
  /* TEMP can be a directory for private files, which has no effect on the results, or a temperature. */
  if (value != NULL && !(is_temporary_variable(name) && value[1] == '/')) hash = hash_more(hash, value, strlen(value));
  return (uint32_t)(hash ^ hash >> 32 ^ hash >> 64 ^ hash >> 96);
}

static void add_to_caller(struct program *caller, struct program *variable) {
  struct program **known = (struct program **)caller->variables.data;
  for (size_t i = 0; i < caller->variables.length / sizeof *known; i++)
    if (known[i] == variable) return;
  buffer_add(&caller->variables, &variable, sizeof variable);
}

static void use_variable(struct programs *programs, struct program *variable) {
  const struct task *task = programs->task;
  if (variable->is_ignored || script_has_set(&programs->script, variable->name + 1, programs->inherited)) return;
  if (programs->caller != NULL) add_to_caller(programs->caller, variable);
  /* One finished task stands for all of its run, which keeps a long list from storing each variable for each line. */
  else if (task->result == RESULT_DONE && variable->used_for != task->position) {
    variable->used_for = task->position;
    programs_add_use(programs, variable);
  }
}

void variables_take(struct script *script, const char *name, bool has_default) {
  struct programs *programs = (struct programs *)script;
  (void)has_default;
  if (script_has_set(script, name, programs->inherited)) return;
  struct program *variable = programs_named(programs, script_format(script, "$%s", name));
  if (variable->value[0] == '\0') {
    variable->is_ignored = is_session_variable(name) || is_listed(incidental_variables, name);
    snprintf(variable->value, sizeof variable->value, "%08" PRIx32, variable_digest(script->environment, name));
  }
  use_variable(programs, variable);
}

void variables_use(struct programs *programs, const struct program *program) {
  for (size_t i = 0; i < program->variables.length / sizeof(struct program *); i++)
    use_variable(programs, ((struct program **)program->variables.data)[i]);
}
