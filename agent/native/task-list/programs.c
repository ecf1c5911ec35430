#define _GNU_SOURCE
#include "programs.h"

#include <ctype.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../client/own-job.h"
#include "../common/interpreters.h"
#include "../common/words.h"

/* Each line can name other data files, and looking one up can take an NFS request. */
#define MAX_GUESSES 4096

static const char build_tools[] = "make gmake mpmake ninja cmake meson cargo go";
static const char compilers[] = "cc c++ gcc* g++* clang* gfortran* mpicc mpicxx mpif90 nvcc";

/* The trees hold these, so that a lookup which has found nothing is remembered too. */
struct lookup {
  char *key;
  struct program *program;
};

static int compare_lookups(const void *left, const void *right) { return strcmp(((const struct lookup *)left)->key, ((const struct lookup *)right)->key); }

static struct lookup *lookup_of(void **tree, const char *key, bool *is_new) {
  struct lookup *lookup = must(malloc(sizeof *lookup + strlen(key) + 1));
  *lookup = (struct lookup){.key = strcpy((char *)(lookup + 1), key)};
  struct lookup *found = *(struct lookup **)must(tsearch(lookup, tree, compare_lookups));
  if (!(*is_new = found == lookup)) free(lookup);
  return found;
}

struct program *programs_named(struct programs *programs, const char *name) {
  bool is_new;
  struct lookup *lookup = lookup_of(&programs->by_name, name, &is_new);
  if (!is_new) return lookup->program;
  lookup->program = must(calloc(1, sizeof *lookup->program));
  lookup->program->name = lookup->key;
  buffer_add(&programs->all, &lookup->program, sizeof lookup->program);
  return lookup->program;
}

/* A name below the working directory is relative, so that the directory can be moved. */
struct program *programs_at(struct programs *programs, const char *path) {
  const char *directory = programs->script.scope.directories[0];
  const size_t length = strlen(directory);
  const bool is_below = strncmp(path, directory, length) == 0 && path[length] == '/';
  return programs_named(programs, is_below ? script_format(&programs->script, ".%s", path + length) : path);
}

bool programs_resolve(const struct programs *programs, const char *word, char path[PATH_MAX]) {
  const struct script_scope *scope = &programs->script.scope;
  unsigned index = scope->directory_count - 1;
  while (index > 0 && strstr(scope->directories[index], UNKNOWN_TEXT) != NULL) index--;
  return word[0] != '\0' && strstr(word, UNKNOWN_TEXT) == NULL && script_resolve(scope->directories[index], word, path);
}

void programs_add_use(struct programs *programs, struct program *program) {
  program->is_ignored |= programs->has_built && program->is_compiled && strchr(program->name, '/') != NULL;
  program->follows_build |= programs->has_built;
  program->may_be_written |= programs->has_worked;
  programs->has_built |= program->builds;
  variables_use(programs, program);
  if (programs->caller == NULL) {
    buffer_add(&programs->uses, &(struct program_use){programs->task, program}, sizeof(struct program_use));
    return;
  }
  programs->caller->appends |= program->appends;
  programs->caller->uses_directory |= program->uses_directory;
  buffer_add(&programs->caller->callees, &program, sizeof program);
}

/* Many tasks can each have a link to one large program. */
static void digest_file(struct programs *programs, struct program *program, const char *path, const struct stat *status) {
  bool is_new;
  struct lookup *same = lookup_of(&programs->by_inode, script_format(&programs->script, "%ju %ju", (uintmax_t)status->st_ino, (uintmax_t)status->st_dev), &is_new);
  program->path = must(strdup(path));
  if (!is_new) {
    program->stamp = same->program->stamp;
    strcpy(program->value, same->program->value);
    return;
  }
  same->program = program;
  program->stamp = file_stamp(path, false);
  version_of_program(path, program->value);
}

/* Notes what a script or a function runs. `text` is NULL for a file. */
static void read_callees(struct programs *programs, struct program *program, const char *path, const char *text) {
  struct program *caller = programs->caller;
  const struct script_scope scope = programs->script.scope;
  const struct script_variable *inherited = programs->inherited;
  const bool had_built = programs->has_built, had_worked = programs->has_worked;
  programs->caller = program;
  programs->inherited = scope.variables;
  programs->has_built = false;
  if (text != NULL) script_read(&programs->script, text);
  else script_read_file(&programs->script, path, false);
  program->builds = programs->has_built;
  programs->has_built = had_built;
  programs->has_worked = had_worked;
  programs->inherited = inherited;
  programs->caller = caller;
  programs->script.scope = scope;
}

/* A list can have a body for each line, and a buffer starts with a page. */
static void shrink(struct buffer *buffer) {
  if (buffer->length > 0) buffer->data = must(realloc(buffer->data, buffer->capacity = buffer->length));
}

static void read_body(struct programs *programs, struct program *body, const char *path, const char *text) {
  if (!body->is_read) {
    body->is_read = true;
    read_callees(programs, body, path, text);
    shrink(&body->callees);
    shrink(&body->variables);
  } else if (body->appends && programs->task->result != RESULT_DONE) {
    /* The file to which it appends can depend on each line's directory and variables. */
    struct program discarded = {0};
    read_callees(programs, &discarded, path, text);
    free(discarded.callees.data);
    free(discarded.variables.data);
  }
}

/* Adds what a script or a function uses. It is read once, or once in each directory if that matters. */
static void use_body(struct programs *programs, struct program *program, const char *path, const char *text) {
  struct program *body = program->first_body;
  if (!program->is_being_read) {
    if (body == NULL || body->uses_directory)
      body = programs_named(programs, script_format(&programs->script, "%s in %s", program->name, script_directory(&programs->script)));
    if (program->first_body == NULL) program->first_body = body;
    program->is_being_read = true;
    read_body(programs, body, path, text);
    program->is_being_read = false;
  }
  programs_add_use(programs, body);
}

enum role { AS_PROGRAM, AS_SHELL_SCRIPT, AS_SOURCE };

static void use_file(struct programs *programs, struct program *program, const char *path, enum role role) {
  char line[FIRST_LINE_BYTES];
  struct stat status;
  if (program->value[0] == '\0') {
    strcpy(program->value, VERSION_MISSING);
    if (stat(path, &status) == 0 && S_ISREG(status.st_mode)) {
      digest_file(programs, program, path, &status);
      const bool is_text = script_first_line(path, line);
      program->is_compiled = !is_text && role == AS_PROGRAM;
      program->is_script = role == AS_SHELL_SCRIPT || (role == AS_PROGRAM && is_text && script_is_for_shell(line));
    }
  }
  programs_add_use(programs, program);
  if (program->is_script) use_body(programs, program, path, NULL);
}

static void use_word(struct programs *programs, const char *word, enum role role) {
  char path[PATH_MAX];
  if (!programs_resolve(programs, word, path)) return;
  if (programs->caller != NULL && word[0] != '/') programs->caller->uses_directory = true;
  struct program *program = programs_at(programs, path);
  /* A shell also looks for its file in PATH. */
  const bool searches = role == AS_SHELL_SCRIPT && strchr(word, '/') == NULL && strspn(program->value, "0123456789abcdef") == 0;
  if (searches && script_find(&programs->script, word, path)) program = programs_at(programs, path);
  use_file(programs, program, path, role);
}

/* A program keeps its name if PATH finds it in another directory, unless the line itself has set PATH. */
static void use_name(struct programs *programs, const char *name) {
  const char *own_path = script_assigned(&programs->script, "PATH");
  char directory[PATH_MAX], path[PATH_MAX] = "";
  struct stat status;
  bool is_new;
  struct lookup *lookup = lookup_of(&programs->by_word, own_path == NULL ? name : script_format(&programs->script, "%s %s", name, own_path), &is_new);
  for (const char *rest = NULL; is_new && script_next_in_path(&programs->script, &rest, directory);) {
    if (!script_resolve(directory, name, path) || stat(path, &status) != 0 || !S_ISREG(status.st_mode) || access(path, X_OK) != 0) continue;
    if (is_own_command(name) || (is_system_directory(directory) && standard_kind(name) != PROGRAM_NONE)) break;
    lookup->program = own_path == NULL ? programs_named(programs, name) : programs_at(programs, path);
    lookup->program->is_ignored |= programs_at(programs, path)->is_ignored;
    break;
  }
  if (lookup->program != NULL) use_file(programs, lookup->program, path, AS_PROGRAM);
}

static void use_program(struct programs *programs, const char *word) {
  const char *body = script_exported_function(&programs->script, word), *name = last_part(word);
  if (script_defines_function(&programs->script, word)) return;
  if (body != NULL) {
    struct program *function = programs_named(programs, script_format(&programs->script, "%s()", word));
    if (function->value[0] == '\0') version_of_text(body, function->value);
    programs_add_use(programs, function);
    use_body(programs, function, NULL, body);
  } else if (name == word) use_name(programs, word);
  else if (!is_listed("/bin/* /usr/bin/*", word) || standard_kind(name) == PROGRAM_NONE) use_word(programs, word, AS_PROGRAM);
}

/* Returns whether an argument is a program too. A data file can be executable by accident, so its first bytes decide. */
static bool is_program(struct programs *programs, const char *word, bool is_launched) {
  char path[PATH_MAX], line[FIRST_LINE_BYTES];
  struct stat status;
  bool is_new;
  if (strchr(word, '/') == NULL) {
    if (!is_launched || !isalpha((unsigned char)word[0]) || strpbrk(word, "= ") != NULL) return false;
    if (standard_kind(word) != PROGRAM_NONE || is_interpreter(word)) return true;
  }
  if (!programs_resolve(programs, word, path)) return false;
  if (is_launched && strchr(word, '/') != NULL) return stat(path, &status) == 0 && S_ISREG(status.st_mode) && access(path, X_OK) == 0;
  if (programs->guesses >= MAX_GUESSES && tfind(&(struct lookup){.key = path}, &programs->by_word, compare_lookups) == NULL) return false;
  struct lookup *lookup = lookup_of(&programs->by_word, path, &is_new);
  programs->guesses += is_new;
  if (!is_new || (strchr(word, '/') == NULL && !script_find(&programs->script, word, path))) return lookup->program != NULL;
  if (stat(path, &status) != 0 || !S_ISREG(status.st_mode) || access(path, X_OK) != 0) return false;
  script_first_line(path, line);
  if (strncmp(line, "#!", 2) == 0 || strncmp(line, "\177ELF", 4) == 0) lookup->program = programs_at(programs, path);
  return lookup->program != NULL;
}

static void take_shell(struct programs *programs, char **words, const char *input) {
  bool has_text = false;
  for (words++; *words != NULL && strchr("-+", **words) != NULL && **words != '\0'; words++) {
    has_text |= (*words)[1] != '-' && strchr(*words, 'c') != NULL;
    if ((*words)[1] != '-' && is_listed("*o *O", *words) && words[1] != NULL) words++;
  }
  const struct script_scope scope = programs->script.scope;
  if (has_text && *words != NULL) script_read(&programs->script, *words);
  else if (*words != NULL && strcmp(words[-1], "-s") != 0) use_word(programs, *words, AS_SHELL_SCRIPT);
  else if (input != NULL) use_word(programs, input, AS_SHELL_SCRIPT);
  programs->script.scope = scope;
}

/* A file that a line sources is read only once, and therefore sets no variable for the rest of the line. */
static void take_sourced(struct programs *programs, const char *word) {
  char path[PATH_MAX];
  if (!programs_resolve(programs, word, path) || script_is_of_system(path)) return;
  const bool is_in_script = programs->script.file != NULL && script_find(&programs->script, word, path);
  use_word(programs, word, is_in_script ? AS_SOURCE : AS_SHELL_SCRIPT);
  if (is_in_script) script_read_file(&programs->script, path, true);
}

/* Takes NAME=VALUE after env. */
static void assign_for_launcher(struct programs *programs, const char *word) {
  script_assign(&programs->script, script_keep(&programs->script, strndup(word, name_length(word))), strchr(word, '=') + 1);
}

static void take_words(struct programs *programs, char **words, const char *input) {
  const char *name = last_part(words[0]), *source = source_of(words, input);
  if (is_listed(". source", words[0])) {
    if (words[1] != NULL) take_sourced(programs, words[1]);
    return;
  }
  if (is_builtin(words[0])) return;
  const enum program_kind kind = standard_kind(name);
  use_program(programs, words[0]);
  programs->has_built |= is_listed(build_tools, name);
  if (is_listed(compilers, name)) line_files_note_output(programs, "a.out");
  if (source != NULL) use_word(programs, source, AS_SOURCE);
  if (kind == PROGRAM_SHELL) take_shell(programs, words, input);
  if (kind == PROGRAM_SHELL || kind == PROGRAM_PLAIN || source != NULL || programs->script.is_stopped) return;
  const bool launches = kind == PROGRAM_LAUNCHER || is_runner(name) || (words[1] != NULL && is_listed("conda uv poetry", name) && strcmp(words[1], "run") == 0);
  const struct script_scope scope = programs->script.scope;
  for (char **each = words + 1; *each != NULL; each++) {
    if (kind == PROGRAM_LAUNCHER && is_assignment(*each)) assign_for_launcher(programs, *each);
    if (**each == '-' || strcmp(each[-1], "-o") == 0 || !is_program(programs, *each, launches)) continue;
    line_files_take_arguments(programs, each);
    if (launches) {
      take_words(programs, each, input);
      break;
    }
    /* The command may also write the program, as strip does. */
    programs->has_worked = true;
    use_program(programs, *each);
  }
  programs->script.scope = scope;
}

static void take_command(struct script *script, const struct script_command *command) {
  struct programs *programs = (struct programs *)script;
  const char *input = NULL;
  char **words = command->words;
  for (const struct redirection *each = command->redirections; each != NULL; each = each->next) {
    line_files_take_redirection(programs, each);
    if (each->kind == REDIRECT_INPUT) input = each->text;
  }
  while (*words != NULL && is_assignment(*words)) words++;
  if (*words == NULL) return;
  line_files_take_arguments(programs, words);
  take_words(programs, words, input);
  programs->has_worked |= !is_builtin(words[0]) && !is_listed("sleep mkdir", words[0]);
}

void programs_find(struct programs *programs, const struct tasks *tasks, char **environment, const char *directory) {
  *programs = (struct programs){.script = {.on_command = take_command, .on_variable = variables_take, .environment = environment,
                                           .scope = {.directories = {directory}, .directory_count = 1}}};
  for (programs->task = tasks->all; programs->task < tasks->all + tasks->count; programs->task++) {
    programs->has_built = programs->has_worked = false;
    /* All tasks get the list's ID, so a name with it means one file. */
    script_assign(&programs->script, JOB_VARIABLE, "$" JOB_VARIABLE);
    script_read(&programs->script, programs->task->command);
    line_files_end_line(programs);
    script_reset(&programs->script);
  }
  line_files_read_inputs(programs);
}

void programs_free(struct programs *programs) {
  struct program **all = (struct program **)programs->all.data;
  for (size_t i = 0; i < programs->all.length / sizeof *all; i++) {
    free(all[i]->callees.data);
    free(all[i]->variables.data);
    free(all[i]->path);
    free(all[i]);
  }
  free(all);
  free(programs->uses.data);
  free(programs->line_inputs.data);
  free(programs->line_arguments.data);
  tdestroy(programs->by_name, free);
  tdestroy(programs->by_word, free);
  tdestroy(programs->by_inode, free);
}
