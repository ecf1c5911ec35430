/* Keeps the variables, functions and directories of a script. */
#define _GNU_SOURCE
#include <search.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "../common/words.h"
#include "environment.h"
#include "script.h"

/* A longer value counts as unknown, because a variable can double with each assignment. */
#define MAX_VALUE_BYTES 32768

struct script_variable {
  const char *name;
  const char *value; /* NULL for a function */
  struct script_variable *older;
};

void *script_keep(struct script *script, void *memory) {
  must(memory);
  buffer_add(&script->memory, &memory, sizeof memory);
  return memory;
}

char *script_format(struct script *script, const char *format, ...) {
  char *text;
  va_list arguments;
  va_start(arguments, format);
  const int length = vasprintf(&text, format, arguments);
  va_end(arguments);
  return script_keep(script, length < 0 ? NULL : text);
}

static void leave_allocated(void *memory) { (void)memory; }

void script_reset(struct script *script) {
  tdestroy(script->files_run, leave_allocated);
  for (size_t i = 0; i < script->memory.length / sizeof(void *); i++) free(((void **)script->memory.data)[i]);
  free(script->memory.data);
  *script = (struct script){.on_command = script->on_command, .on_variable = script->on_variable, .environment = script->environment,
                            .is_verbatim = script->is_verbatim,
                            .scope = {.directories = {script->scope.directories[0]}, .directory_count = 1}};
}

static const struct script_variable *find(const struct script *script, const char *name, bool is_function) {
  const struct script_variable *each = script->scope.variables;
  while (each != NULL && ((each->value == NULL) != is_function || strcmp(each->name, name) != 0)) each = each->older;
  return each;
}

static void add(struct script *script, const char *name, const char *value) {
  struct script_variable *variable = script_keep(script, malloc(sizeof *variable));
  *variable = (struct script_variable){name, value, script->scope.variables};
  script->scope.variables = variable;
}

bool script_has_set(const struct script *script, const char *name, const struct script_variable *since) {
  const struct script_variable *variable = find(script, name, false), *each = script->scope.variables;
  while (each != NULL && each != since && each != variable) each = each->older;
  return each != NULL && each != since;
}

const char *script_assigned(const struct script *script, const char *name) {
  const struct script_variable *variable = find(script, name, false);
  return variable == NULL ? NULL : variable->value;
}

const char *script_variable(const struct script *script, const char *name) {
  const char *value = script_assigned(script, name);
  return value != NULL ? value : variable_in(script->environment, name);
}

/* The default is that of mexecd. */
static const char *search_path(const struct script *script) {
  const char *value = script_variable(script, "PATH");
  return value != NULL ? value : "/usr/local/bin:/usr/bin:/bin";
}

/* The former directories replace an unknown entry, or else follow, because the assignment may be in a branch that is not taken. */
static const char *new_search_path(struct script *script, const char *value) {
  const char *entries = script_format(script, ":%s:", value), *unknown = strstr(entries, ":" UNKNOWN_TEXT ":");
  if (unknown == NULL) return script_format(script, "%s:%s", value, search_path(script));
  const int before = (int)(unknown - entries);
  return script_format(script, "%.*s%s%s", before, value, search_path(script), value + before + 1);
}

void script_assign(struct script *script, const char *name, const char *value) {
  const bool is_path = strcmp(name, "PATH") == 0;
  if (is_path) value = new_search_path(script, value);
  if (value[0] != '\0' && strlen(value) <= MAX_VALUE_BYTES) add(script, name, value);
  else if (!is_path) add(script, name, UNKNOWN_TEXT);
}

void script_define_function(struct script *script, const char *name) { add(script, name, NULL); }

bool script_defines_function(const struct script *script, const char *name) { return find(script, name, true) != NULL; }

const char *script_exported_function(const struct script *script, const char *name) {
  for (char **each = script->environment; *each != NULL; each++)
    if (is_exported_function(*each, name)) return strchr(*each, '=') + 1;
  return NULL;
}

const char *script_directory(const struct script *script) { return script->scope.directories[script->scope.directory_count - 1]; }

bool script_resolve(const char *directory, const char *text, char path[PATH_MAX]) {
  char whole[PATH_MAX], *rest = whole;
  struct stat status;
  size_t length = 0;
  if (!join_path(directory, text, whole)) return false;
  path[0] = '\0';
  for (const char *name; (name = strsep(&rest, "/")) != NULL;) {
    if (name[0] == '\0' || strcmp(name, ".") == 0) continue;
    const bool goes_up = strcmp(name, "..") == 0 && length > 0 && strcmp(last_part(path), "..") != 0;
    if (goes_up && (lstat(path, &status) != 0 || !S_ISLNK(status.st_mode))) path[length = (size_t)(strrchr(path, '/') - path)] = '\0';
    else length += (size_t)snprintf(path + length, PATH_MAX - length, "/%s", name);
  }
  if (length == 0) strcpy(path, "/");
  return true;
}

void script_change_directory(struct script *script, const char *text) {
  struct script_scope *scope = &script->scope;
  char path[PATH_MAX];
  if (strcmp(text, "-") == 0) {
    scope->directory_count -= scope->directory_count > 1;
    return;
  }
  if (!script_resolve(script_directory(script), text, path)) return;
  unsigned index = 0;
  while (index < scope->directory_count && index < MAX_DIRECTORIES - 1 && strcmp(scope->directories[index], path) != 0) index++;
  if (index > 0) scope->directories[index] = script_keep(script, strdup(path));
  scope->directory_count = index + 1;
}

bool script_next_in_path(const struct script *script, const char **rest, char directory[PATH_MAX]) {
  char entry[PATH_MAX];
  if (*rest == NULL) *rest = search_path(script);
  else if (*(*rest)++ == '\0') return false;
  size_t length = strcspn(*rest, ":");
  snprintf(entry, sizeof entry, "%.*s", (int)length, *rest);
  *rest += length;
  for (length = strlen(entry); length > 1 && entry[length - 1] == '/';) entry[--length] = '\0';
  return join_path(script->scope.directories[0], entry, directory);
}
