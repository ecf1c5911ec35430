/* Splits a script into simple commands. Every branch and every function counts, whether it would run or not. */
#define _GNU_SOURCE
#include "script.h"

#include <libgen.h>
#include <stdlib.h>
#include <string.h>

#include "../common/words.h"

#define MAX_DEPTH 64

static const char word_ends[] = " \t\n;&|()<>";

/* The state within one list of commands. */
struct level {
  struct script_reader *reader;
  struct script *script;
  struct buffer words;
  struct script_command command;
  int blocks;          /* the compound commands that are open */
  bool in_pattern;     /* of a case command */
  bool is_substitution;
  bool is_conditional; /* the command follows &&, || or | */
  bool is_final;       /* the shell never gets past the current command */
  const char *output;  /* of the last command, if it is known */
};

static size_t word_count(const struct level *level) { return level->words.length / sizeof(char *); }

static char **words_of(const struct level *level) { return (char **)level->words.data; }

static void add_word(struct level *level, const char *word) { buffer_add(&level->words, &word, sizeof word); }

static char *without_fields(char *word) {
  for (char *at = word; (at = strchr(at, FIELD_SEPARATOR[0])) != NULL;) *at = ' ';
  return word;
}

static char *joined(struct script *script, char **words) {
  struct buffer text = {0};
  for (; *words != NULL; words++) {
    buffer_add(&text, *words, strlen(*words));
    if (words[1] != NULL) buffer_add8(&text, ' ');
  }
  buffer_add8(&text, '\0');
  return script_keep(script, realloc(text.data, text.length));
}

static void assign(struct level *level, const char *word) {
  const char *name = script_keep(level->script, strndup(word, name_length(word))), *value = strchr(word, '=') + 1;
  /* A branch that may not be taken leaves what is known. */
  const bool is_optional = level->blocks > 0 || level->is_conditional;
  if (!is_optional || strcmp(value, UNKNOWN_TEXT) != 0) script_assign(level->script, name, value);
}

static const char *first_operand(char **words) {
  do words++;
  while (*words != NULL && (*words)[0] == '-' && (*words)[1] != '\0');
  return *words;
}

/* Scripts find their own directory with these commands. */
static const char *output_of(struct script *script, char **words) {
  const char *operand = first_operand(words);
  char path[PATH_MAX], resolved[PATH_MAX];
  if (strcmp(words[0], "pwd") == 0) return script_directory(script);
  if (operand == NULL || strstr(operand, UNKNOWN_TEXT) != NULL) return NULL;
  if (strcmp(words[0], "dirname") == 0) return dirname(script_keep(script, strdup(operand)));
  const bool resolves = is_listed("readlink realpath", words[0]) && join_path(script_directory(script), operand, path);
  return resolves && realpath(path, resolved) != NULL ? script_keep(script, strdup(resolved)) : NULL;
}

static void run_builtin(struct level *level, char **words) {
  struct script *script = level->script;
  const char *operand = first_operand(words);
  if (strcmp(words[0], "popd") == 0) script_change_directory(script, "-");
  else if (is_listed("cd pushd", words[0]) && operand != NULL) script_change_directory(script, operand);
  else if (is_listed("for select read", words[0]) && operand != NULL) script_assign(script, operand, UNKNOWN_TEXT);
  level->output = level->is_substitution ? output_of(script, words) : NULL;
}

static void end_command(struct level *level) {
  struct script *script = level->script;
  if (word_count(level) == 0 && level->command.redirections == NULL) return;
  add_word(level, NULL);
  char **words = level->command.words = words_of(level);
  struct script_variable *before = script->scope.variables;
  for (; *words != NULL && is_assignment(*words); words++) assign(level, *words);
  const bool is_temporary = *words != NULL && words > level->command.words;
  for (char **each = words; *each != NULL && is_declaration(*words); each++)
    if (is_assignment(*each)) assign(level, *each);
  const char *evaluated = *words != NULL && strcmp(*words, "eval") == 0 ? joined(script, words + 1) : NULL;
  if (evaluated != NULL) *words = NULL;
  level->command.is_read |= level->is_substitution;
  script->on_command(script, &level->command);
  if (evaluated != NULL && script_count_bytes(script, strlen(evaluated))) script_read(script, evaluated);
  if (is_temporary) script->scope.variables = before;
  if (*words != NULL) run_builtin(level, words);
  level->words.length = 0;
  level->command = (struct script_command){0};
}

/* Returns true if a word at the start of a command is no program. */
static bool take_reserved(struct level *level, const char *word) {
  if (is_listed("if while until for select case {", word)) level->blocks++;
  if (is_listed("fi done esac }", word)) level->blocks--;
  return is_listed("! { } if then elif else fi while until do done esac exec command builtin", word) ||
         (level->script->file != NULL && strcmp(word, "time") == 0);
}

static void skip_blanks(struct script_reader *reader) {
  while (strchr(" \t", *reader->at) != NULL ? *reader->at != '\0' : strncmp(reader->at, "\\\n", 2) == 0) reader->at += 1 + (*reader->at == '\\');
}

/* Appends the elements of NAME=(...) to the assignment. */
static char *read_array(struct script_reader *reader, char *word) {
  struct level elements = {0};
  for (reader->at++; *reader->at != '\0' && *reader->at != ')';) {
    if (*reader->at == '#') reader->at = strchrnul(reader->at, '\n');
    else if (strchr(word_ends, *reader->at) != NULL) reader->at++;
    else add_word(&elements, script_read_word(reader, word_ends, false));
  }
  reader->at += *reader->at != '\0';
  add_word(&elements, NULL);
  return script_format(reader->script, "%s%s", word, joined(reader->script, script_keep(reader->script, elements.words.data)));
}

static void take_word(struct level *level) {
  struct script_reader *reader = level->reader;
  const char *start = reader->at;
  char *word = script_read_word(reader, word_ends, false);
  if (level->in_pattern && strcmp(word, "esac") != 0) return;
  level->in_pattern = false;
  if ((*reader->at == '<' || *reader->at == '>') && start + strspn(start, "0123456789") == reader->at) return;
  if (reader->at[-1] == '=' && *reader->at == '(' && level->script->file != NULL) word = read_array(reader, word);
  if (word_count(level) == 0) {
    skip_blanks(reader);
    /* Another language can follow, as in the wrappers of pip. */
    const bool ends_shell = strcmp(word, "exec") == 0 && strchr("\n;<>&{0123456789", *reader->at) == NULL;
    level->is_final |= ends_shell && level->blocks == 0 && !level->is_conditional && level->script->file != NULL;
    if (take_reserved(level, word)) return;
  }
  if (is_assignment(start) || word[0] == '\0') add_word(level, without_fields(word));
  else
    for (const char *field; (field = strsep(&word, FIELD_SEPARATOR)) != NULL;)
      if (field[0] != '\0') add_word(level, field);
  char **words = words_of(level);
  const bool is_function = word_count(level) == 2 && strcmp(words[0], "function") == 0;
  if (is_function) script_define_function(level->script, words[1]);
  level->in_pattern = word_count(level) >= 3 && strcmp(words[0], "case") == 0 && strcmp(words[word_count(level) - 1], "in") == 0;
  if (is_function || level->in_pattern) level->words.length = 0;
}

/* Returns the content of a here-document, which starts after the current line. It is empty if the delimiter never comes. */
static const char *read_document(struct script_reader *reader, const char *delimiter, bool expands) {
  const char *start = reader->after_documents;
  if (start == NULL)
    for (start = strchrnul(reader->at, '\n'); *start != '\0' && start[-1] == '\\';) start = strchrnul(start + 1, '\n');
  for (const char *end = start; *end != '\0'; end = strchrnul(end + 1, '\n')) {
    const char *line = end + 1 + strspn(end + 1, "\t");
    if (strcspn(line, "\n") != strlen(delimiter) || strncmp(line, delimiter, strlen(delimiter)) != 0) continue;
    reader->after_documents = line + strlen(delimiter);
    const char *text = script_keep(reader->script, strndup(start, (size_t)(end - start)));
    return expands ? script_read_word(&(struct script_reader){.script = reader->script, .at = text}, "", true) : text;
  }
  return "";
}

static void take_redirection(struct level *level) {
  struct script_reader *reader = level->reader;
  const char *operator = reader->at;
  if (operator[1] == '(') {
    reader->at += 2;
    script_read_subshell(reader, true);
    return;
  }
  const size_t length = strspn(operator, *operator == '<' ? "<" : ">");
  const bool is_text = *operator == '<' && length > 1, is_document = is_text && length == 2, duplicates = operator[length] == '&';
  reader->at += length + (duplicates || operator[length] == (is_document ? '-' : '|'));
  skip_blanks(reader);
  const char *start = reader->at, *text = without_fields(script_read_word(reader, word_ends, false));
  if (is_document) text = read_document(reader, text, strlen(text) == (size_t)(reader->at - start));
  const enum redirection_kind kind = is_text ? REDIRECT_TEXT : duplicates ? REDIRECT_DESCRIPTOR : *operator == '<' ? REDIRECT_INPUT : REDIRECT_OUTPUT;
  struct redirection *redirection = script_keep(level->script, malloc(sizeof *redirection));
  *redirection = (struct redirection){kind, text, level->command.redirections};
  level->command.redirections = redirection;
  level->command.is_read |= kind == REDIRECT_OUTPUT && !is_listed("/dev/null /dev/stderr", text);
}

static void take_parenthesis(struct level *level) {
  struct script_reader *reader = level->reader;
  const char *open = reader->at++;
  skip_blanks(reader);
  if (*reader->at == ')' && word_count(level) == 1) {
    script_define_function(level->script, words_of(level)[0]);
    level->words.length = 0;
    reader->at++;
    return;
  }
  end_command(level);
  const bool is_arithmetic = open[1] == '(' && script_after_brackets(open) == script_after_brackets(open + 1) + 1;
  if (is_arithmetic && level->script->file != NULL) reader->at = script_after_brackets(open);
  else script_read_subshell(reader, false);
}

static void take_separator(struct level *level) {
  struct script_reader *reader = level->reader;
  const char first = *reader->at++, second = *reader->at;
  const bool has_command = word_count(level) > 0, is_double = first != '\n' && first != ')' && (second == first || (first == ';' && second == '&'));
  level->command.is_read |= first == '|' && !is_double;
  end_command(level);
  reader->at += is_double;
  level->in_pattern |= first == ';' && is_double;
  /* A command in a pipeline or in the background has its own shell. */
  level->is_final &= first == '\n' || first == ';';
  if (first == '|' || (first == '&' && is_double)) level->is_conditional = true;
  else if (has_command || first != '\n') level->is_conditional = false;
  if (first == '\n' && reader->after_documents != NULL) {
    if (reader->after_documents > reader->at) reader->at = reader->after_documents;
    reader->after_documents = NULL;
  }
}

static const char *read_commands(struct script_reader *reader, char end, bool is_substitution) {
  struct script *script = reader->script;
  struct level level = {.reader = reader, .script = script, .is_substitution = is_substitution};
  if (++script->depth > MAX_DEPTH) {
    script->exceeded = "is nested too deeply to be examined";
    script->is_stopped = true;
  }
  for (char next; skip_blanks(reader), (next = *reader->at) != '\0' && !script->is_stopped && (next != end || level.in_pattern);) {
    if (next == '#') reader->at = strchrnul(reader->at, '\n');
    else if (level.in_pattern && strchr("(|)", next) != NULL) level.in_pattern = *reader->at++ != ')';
    else if (next == '&' && reader->at[1] == '>') reader->at++;
    else if (next == '<' || next == '>') take_redirection(&level);
    else if (next == '(') take_parenthesis(&level);
    else if (strchr(word_ends, next) == NULL) take_word(&level);
    else {
      take_separator(&level);
      if (level.is_final && end == '\0') break;
    }
  }
  if (!script->is_stopped) end_command(&level);
  reader->at += *reader->at != '\0';
  free(level.words.data);
  script->depth--;
  return level.output;
}

const char *script_read_subshell(struct script_reader *reader, bool is_substitution) {
  const struct script_scope scope = reader->script->scope;
  const char *output = read_commands(reader, ')', is_substitution);
  reader->script->scope = scope;
  return output;
}

void script_read(struct script *script, const char *text) { read_commands(&(struct script_reader){.script = script, .at = text}, '\0', false); }
