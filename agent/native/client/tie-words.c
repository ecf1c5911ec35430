/* Goes through the words of a command and of the shell scripts among them, and finds those that are programs. */
#define _GNU_SOURCE
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../common/interpreters.h"
#include "environment.h"
#include "ties.h"

/* Looking up an argument in PATH can take several NFS requests, so only the first ones are tried as programs. */
#define MAX_GUESSES 64

/* A script's variable with this name lists the programs that its modules and environments provide. */
#define PROVIDED "provided programs"

/* The state within one simple command. */
struct command {
  const char *name; /* of its program without the directory; NULL before that word */
  enum program_kind kind;
  bool wants_script, wants_file, wants_directory;
  bool is_read;
};

void tie_native_options(struct ties *ties, const char *text) {
  const char *option = native_option_in(text);
  if (option == NULL) return;
  const char *start = strstr(text, option), *end = start + strlen(option);
  while (start > text && (isalpha((unsigned char)start[-1]) || start[-1] == '-')) start--;
  tie_stay(ties, "%.*s selects the CPU of this machine", (int)(end - start), start);
}

static void take_argument(struct ties *ties, const char *word) {
  tie_native_options(ties, word);
  if (strstr(word, "localhost") != NULL || strstr(word, "127.0.0.1") != NULL || strstr(word, "[::1]") != NULL)
    tie_stay(ties, "the command names the loopback address of this machine");
  if (strcmp(word, "-flto=jobserver") == 0) ties->uses_jobserver = true;
  /* Few of the many numbers in a script are descriptors. */
  if (ties->script.file == NULL) tie_descriptor_number(ties, strrchr(word, '=') != NULL ? strrchr(word, '=') + 1 : word);
  tie_paths_inside(ties, word);
}

/* An argument of an unknown program can be a program or a whole command line, also after an equals sign as in CC=gcc. */
static void guess_programs(struct ties *ties, const char *word) {
  const char *equals = word + strcspn(word, "= ");
  const char *value = *equals == '=' ? equals + 1 : word;
  if (value[0] == '-' || ties->guesses++ >= MAX_GUESSES) return;
  const bool was_guess = ties->in_guess;
  ties->in_guess = true;
  if (strpbrk(value, " \n;|$") != NULL) tie_script(ties, value);
  else tie_program(ties, value);
  ties->in_guess = was_guess;
}

/* A script has so many words that some would be programs by chance, such as `view` in `samtools view`. */
static bool may_be_program(const struct ties *ties, const struct command *command, const char *word) {
  if (command->kind == PROGRAM_PLAIN) return false;
  if (ties->script.file == NULL || command->kind == PROGRAM_LAUNCHER || (command->name != NULL && is_runner(command->name))) return true;
  const bool is_function = command->name != NULL && script_defines_function(&ties->script, command->name);
  return strpbrk(word, " \n;|$") == NULL && (strchr(word, '/') != NULL || (is_function && !is_listed("module ml conda", command->name)));
}

/* bash passes exported functions in the environment, and GNU parallel relies on that. */
static bool take_function(struct ties *ties, const char *name) {
  if (ties->script.file != NULL && script_defines_function(&ties->script, name)) return true;
  const char *body = script_exported_function(&ties->script, name);
  if (body != NULL && ties->guesses++ < MAX_GUESSES) tie_script(ties, body);
  return body != NULL;
}

/* After `module load gcc`, the name gcc no longer means this machine's compiler. The module's directories are unknown. */
static void take_module(struct ties *ties, const char *word) {
  struct script *script = &ties->script;
  const char *others = script_assigned(script, PROVIDED);
  char *name = script_keep(script, strndup(word, strcspn(word, "/@- *"))), *lower = script_keep(script, strdup(name));
  for (char *at = lower; *at != '\0'; at++) *at = (char)tolower((unsigned char)*at);
  const char *more = is_listed("activate *conda *conda3 miniforge*", lower) ? "python* pip*" : strcmp(lower, "gcc") == 0 ? "g++ gfortran" : lower;
  if (name[0] != '\0') script_assign(script, PROVIDED, script_format(script, "%s* %s%s %s %s", name, lower, lower[1] != '\0' ? "*" : "", more, others != NULL ? others : ""));
}

static enum program_kind named_program(struct ties *ties, const char *word) {
  const char *provided = script_assigned(&ties->script, PROVIDED);
  return provided != NULL && is_listed(provided, word) ? PROGRAM_OTHER : tie_program(ties, word);
}

static void take_program(struct ties *ties, struct command *command, const char *word) {
  const bool in_shell = ties->script.depth > 0, sources = in_shell && is_listed(". source", word);
  command->name = last_part(word);
  command->kind = sources || (in_shell && is_builtin(word)) ? PROGRAM_PLAIN : take_function(ties, word) ? PROGRAM_OTHER : named_program(ties, word);
  command->wants_file = sources || standard_kind(command->name) == PROGRAM_SHELL;
  if (command->kind != PROGRAM_NONE) return;
  /* A script can create the program first, or get its name from a variable. */
  command->kind = PROGRAM_OTHER;
  ties->runs_other = true;
  if (in_shell && word[0] != '/') tie_path(ties, word);
}

static void take_file(struct ties *ties, struct command *command, const char *name) {
  char path[PATH_MAX];
  const bool is_found = script_find(&ties->script, name, path);
  /* A plain name can be the value of an option, as in `bash -o pipefail FILE`. */
  command->wants_file = !is_found && strpbrk(name, "./" UNKNOWN_TEXT) == NULL;
  if (is_found) tie_script_file(ties, path, is_listed(". source", command->name));
}

static void take_assignment(struct ties *ties, const char *word, bool is_exported) {
  const char *name = script_keep(&ties->script, strndup(word, name_length(word)));
  const char *value = is_assignment(word) ? strchr(word, '=') + 1 : script_assigned(&ties->script, name);
  ties->builds_paths = !is_exported && variable_in(ties->script.environment, name) == NULL;
  if (value != NULL) tie_assignment(ties, name, value);
  ties->builds_paths = false;
}

/* Takes the words of a script file that mean less than their text suggests. Returns false for an ordinary argument. */
static bool take_script_word(struct ties *ties, const struct command *command, const char *word, bool has_program) {
  if (command->name == NULL || is_declaration(command->name) || (command->kind == PROGRAM_LAUNCHER && is_assignment(word))) {
    take_assignment(ties, word, command->name == NULL ? has_program : !is_listed("local readonly", command->name));
    return true;
  }
  if (is_listed("module ml spack conda mamba micromamba", command->name) && word[0] != '/' && word[0] != '.') take_module(ties, word);
  if (command->is_read && is_listed("cd dirname basename readlink realpath", command->name)) {
    ties->builds_paths = true;
    tie_path(ties, word);
    ties->builds_paths = false;
    return true;
  }
  if (strcmp(command->name, "mktemp") == 0) return is_listed("/tmp /var/tmp /dev/shm /tmp/* /var/tmp/* /dev/shm/*", strchr(word, '=') != NULL ? strchr(word, '=') + 1 : word);
  /* A sentence that goes to the user is a message. */
  return !command->is_read && is_listed("echo printf", command->name) && strchr(word, ' ') != NULL;
}

static void take_word(struct ties *ties, struct command *command, const char *word, bool has_program) {
  const bool is_option = word[0] == '-';
  if (command->name == NULL && !is_assignment(word)) {
    take_program(ties, command, word);
    return;
  }
  if (command->wants_script && !is_option) {
    tie_script(ties, word);
    *command = (struct command){.name = command->name, .kind = PROGRAM_OTHER};
    return;
  }
  if (ties->script.file != NULL && take_script_word(ties, command, word, has_program)) return;
  if (command->kind == PROGRAM_LAUNCHER && !is_option && !is_assignment(word)) {
    const enum program_kind kind = named_program(ties, word);
    if (kind != PROGRAM_NONE) {
      *command = (struct command){.name = last_part(word), .kind = kind, .wants_file = kind == PROGRAM_SHELL, .is_read = command->is_read};
      return;
    }
  }
  take_argument(ties, word);
  if (command->wants_directory && !is_option) script_change_directory(&ties->script, word);
  command->wants_directory = command->kind != PROGRAM_PLAIN && is_listed("-C --chdir --directory", word);
  if (command->wants_file && !is_option) take_file(ties, command, word);
  if (command->kind == PROGRAM_SHELL && is_option) command->wants_script |= word[1] != '-' && strchr(word, 'c') != NULL;
  else if (may_be_program(ties, command, word)) {
    guess_programs(ties, word);
    /* As in `mpirun bash job.sh`, the file of a shell can follow. */
    command->wants_file |= command->name != NULL && standard_kind(last_part(word)) == PROGRAM_SHELL;
  }
}

/* A here-document holds commands for a shell, a message for the user, or input that can name files. */
static void take_text(struct ties *ties, const struct command *command, const char *text) {
  if (command->wants_file) tie_script(ties, text);
  if (command->wants_file || (!command->is_read && command->name != NULL && is_listed("cat :", command->name))) return;
  const bool was_guess = ties->in_guess;
  ties->in_guess = true;
  char *rest = script_keep(&ties->script, strdup(text));
  for (const char *line; (line = strsep(&rest, "\n")) != NULL;)
    if (strchr(line, '/') != NULL && line[strspn(line, " \t")] != '#') take_argument(ties, line);
  ties->in_guess = was_guess;
}

/* The interpreter can follow any launcher, as in `mpirun python3 fit.py`. */
static void take_sources(struct ties *ties, const struct script_command *simple) {
  char path[PATH_MAX];
  const char *input = NULL;
  for (const struct redirection *each = simple->redirections; each != NULL; each = each->next)
    if (each->kind == REDIRECT_INPUT) input = each->text;
  for (char **each = simple->words; *each != NULL; each++) {
    const char *source = source_of(each, input);
    if (source != NULL && script_find(&ties->script, source, path)) tie_source_file(ties, path);
  }
}

void tie_script_command(struct script *script, const struct script_command *simple) {
  struct ties *ties = (struct ties *)script;
  struct command command = {.is_read = simple->is_read};
  const struct script_scope scope = script->scope;
  char **program = simple->words;
  struct stat input;
  while (*program != NULL && is_assignment(*program)) program++;
  for (const struct redirection *each = simple->redirections; each != NULL; each = each->next) {
    if (each->kind == REDIRECT_DESCRIPTOR) tie_descriptor_number(ties, each->text);
    if (each->kind != REDIRECT_TEXT) take_argument(ties, each->text);
  }
  for (char **each = simple->words; *each != NULL && !script->is_stopped; each++) take_word(ties, &command, *each, *program != NULL);
  for (const struct redirection *each = simple->redirections; each != NULL; each = each->next) {
    if (each->kind == REDIRECT_TEXT) take_text(ties, &command, each->text);
    else if (each->kind == REDIRECT_INPUT && command.wants_file) take_file(ties, &command, each->text);
  }
  if (command.name != NULL && !is_builtin(command.name)) take_sources(ties, simple);
  /* A shell without -c reads its commands from a file or from standard input. */
  if (command.kind == PROGRAM_SHELL) ties->runs_other = true;
  const bool reads_input = script->depth == 0 && command.kind == PROGRAM_SHELL && command.wants_file && !ties->options->no_stdin;
  if (reads_input && fstat(STDIN_FILENO, &input) == 0 && S_ISREG(input.st_mode)) tie_script_file(ties, "/dev/stdin", false);
  /* The directory of an option such as -C is only that command's. */
  if (command.name == NULL || !is_listed(". source", command.name)) {
    struct script_variable *variables = script->scope.variables;
    script->scope = scope;
    script->scope.variables = variables;
  }
}

void tie_command(struct ties *ties, char **words) { tie_script_command(&ties->script, &(struct script_command){.words = words}); }

void tie_script(struct ties *ties, const char *text) {
  const struct script_scope scope = ties->script.scope;
  script_read(&ties->script, text);
  ties->script.scope = scope;
}

void tie_script_file(struct ties *ties, const char *path, bool is_sourced) {
  const struct tie_context context = tie_enter_file(ties, path);
  script_read_file(&ties->script, path, is_sourced);
  tie_leave_file(ties, context);
}
