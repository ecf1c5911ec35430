/* Splits a script into simple commands. Every branch and every function counts, whether it would run or not. */
#define _GNU_SOURCE
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../common/words.h"
#include "script-reader.h"

#define MAX_DEPTH 64

/* The state within one list of commands. */
struct level {
  struct script_reader *reader;
  struct script *script;
  struct buffer words;
  struct script_command command;
  int blocks;          /* the compound commands that are open */
  int function_end;    /* the value of `blocks` at which the body of a function ends, or -1 */
  bool in_pattern;     /* of a case command */
  bool needs_more;     /* the last token was &&, || or |, or the head of a function */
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

/* Reports a command, and applies its assignments and its change of directory. */
static void follow_command(struct level *level) {
  struct script *script = level->script;
  char **words = level->command.words;
  struct script_variable *before = script->scope.variables;
  for (; *words != NULL && is_assignment(*words); words++) assign(level, *words);
  const bool is_temporary = *words != NULL && words > level->command.words;
  for (char **each = words; *each != NULL && is_declaration(*words); each++)
    if (is_assignment(*each)) assign(level, *each);
  const char *evaluated = *words != NULL && strcmp(*words, "eval") == 0 ? joined(script, words + 1) : NULL;
  if (evaluated != NULL) *words = NULL;
  if (script->on_command != NULL) script->on_command(script, &level->command);
  if (evaluated != NULL && script_count_bytes(script, strlen(evaluated))) script_read(script, evaluated);
  if (is_temporary) script->scope.variables = before;
  if (*words != NULL) run_builtin(level, words);
}

static void end_command(struct level *level) {
  struct script *script = level->script;
  if (word_count(level) > 0 || level->command.redirections != NULL) {
    add_word(level, NULL);
    level->command.words = words_of(level);
    level->command.is_read |= level->is_substitution;
    level->command.in_function = level->function_end >= 0;
    if (!script->is_verbatim) follow_command(level);
    else if (script->on_command != NULL) script->on_command(script, &level->command);
  }
  level->words.length = 0;
  level->command = (struct script_command){0};
}

/* `name` is NULL for the parentheses in `function NAME()`. */
static void begin_function(struct level *level, const char *name) {
  if (name != NULL) script_define_function(level->script, name);
  level->script->syntax.defines_function = level->needs_more = true;
  if (level->function_end < 0) level->function_end = level->blocks;
  level->words.length = level->command.assignments = 0;
}

static void end_block(struct level *level) {
  if (level->blocks == level->function_end) level->function_end = -1;
}

/* Returns true if a word at the start of a command is reserved, and is not followed by arguments. */
static bool take_reserved(struct level *level, const char *word) {
  struct script_syntax *syntax = &level->script->syntax;
  if (is_listed("if while until for select case {", word)) level->blocks++;
  syntax->has_branch |= is_listed("if case", word);
  syntax->seems_incomplete |= level->blocks <= 0 && is_listed("then elif else do fi done esac }", word);
  if (!is_listed("fi done esac }", word)) return is_listed("! { if then elif else while until do", word);
  level->blocks--;
  end_block(level);
  return true;
}

/* Returns true if a word only makes the shell run the command after it. */
static bool take_prefix(struct level *level, const char *word) {
  const struct script *script = level->script;
  /* Another language can follow, as in the wrappers of pip. */
  const bool ends_shell = strcmp(word, "exec") == 0 && strchr("\n;<>&{0123456789", *level->reader->at) == NULL;
  level->is_final |= ends_shell && level->blocks == 0 && !level->is_conditional && script->file != NULL;
  return !script->is_verbatim && (is_listed("exec command builtin", word) || (script->file != NULL && strcmp(word, "time") == 0));
}

static void skip_blanks(struct script_reader *reader) {
  while (strchr(" \t", *reader->at) != NULL ? *reader->at != '\0' : strncmp(reader->at, "\\\n", 2) == 0) reader->at += 1 + (*reader->at == '\\');
}

/* Appends the elements of NAME=(...) to the assignment. */
static char *read_array(struct script_reader *reader, char *word) {
  struct level elements = {0};
  for (reader->at++; *reader->at != '\0' && *reader->at != ')';) {
    if (*reader->at == '#') reader->at = strchrnul(reader->at, '\n');
    else if (strchr(WORD_ENDS, *reader->at) != NULL) reader->at++;
    else add_word(&elements, script_read_word(reader, WORD_ENDS, WORD_PLAIN));
  }
  script_close(reader, ')');
  script_note(reader->script->syntax.extension, "an array");
  add_word(&elements, NULL);
  return script_format(reader->script, "%s%s", word, joined(reader->script, script_keep(reader->script, elements.words.data)));
}

/* Takes the words that begin a function or the patterns of a case command. */
static void take_head(struct level *level) {
  char **words = words_of(level);
  const size_t count = word_count(level);
  if (count == 2 && strcmp(words[0], "function") == 0) {
    script_note(level->script->syntax.extension, "function");
    begin_function(level, words[1]);
  } else if (count >= 3 && strcmp(words[0], "case") == 0 && strcmp(words[count - 1], "in") == 0) {
    level->in_pattern = true;
    level->words.length = 0;
  }
}

static void take_word(struct level *level) {
  struct script_reader *reader = level->reader;
  struct script *script = level->script;
  const char *start = reader->at, *after_name = start + name_length(start);
  const bool may_assign = word_count(level) == level->command.assignments && !level->in_pattern && after_name > start;
  const bool assigns = may_assign && after_name[*after_name == '+'] == '=';
  char *word = script_read_word(reader, WORD_ENDS, assigns || level->in_pattern ? WORD_PLAIN : WORD_ARGUMENT);
  const bool is_unquoted = strlen(word) == (size_t)(reader->at - start);
  if (level->in_pattern && !(is_unquoted && strcmp(word, "esac") == 0)) return;
  level->in_pattern = false;
  if (is_one_of(*reader->at, "<>") && start + strspn(start, "0123456789") == reader->at) {
    if (reader->at - start > 1) script_note(script->syntax.ambiguity, "a descriptor above 9");
    return;
  }
  if (reader->at[-1] == '=' && *reader->at == '(' && (script->file != NULL || script->is_verbatim)) word = read_array(reader, word);
  if (assigns && *after_name == '+') script_note(script->syntax.extension, "+=");
  if (may_assign && *after_name == '[' && strstr(word, "]=") != NULL) script_note(script->syntax.extension, "an array");
  if (word_count(level) == 0) {
    skip_blanks(reader);
    if ((is_unquoted && take_reserved(level, word)) || take_prefix(level, word)) return;
  }
  level->command.assignments += assigns;
  if (assigns || is_assignment(start) || word[0] == '\0') add_word(level, without_fields(word));
  else
    for (const char *field; (field = strsep(&word, FIELD_SEPARATOR)) != NULL;)
      if (field[0] != '\0') add_word(level, field);
  take_head(level);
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
    return expands ? script_read_word(&(struct script_reader){.script = reader->script, .at = text}, "", WORD_DOCUMENT) : text;
  }
  return "";
}

/* Returns whether the word after >& is a descriptor. bash takes any other for a file. */
static bool is_descriptor(const char *word) {
  return word[strspn(word, "0123456789-" UNKNOWN_TEXT)] == '\0' || (word[0] == '$' && strpbrk(word, "./") == NULL);
}

static void take_redirection(struct level *level) {
  struct script_reader *reader = level->reader;
  struct script_syntax *syntax = &level->script->syntax;
  if (*reader->at == '&') script_note(syntax->extension, "%c>", *reader->at++);
  const char *operator = reader->at;
  if (operator[1] == '(') {
    script_note(syntax->extension, "%.2s", operator);
    reader->at += 2;
    script_read_subshell(reader, ')', true);
    return;
  }
  const bool is_input = *operator == '<';
  const size_t length = strspn(operator, is_input ? "<" : ">");
  const bool is_text = is_input && length > 1, is_document = is_text && length == 2, duplicates = operator[length] == '&';
  if (is_text && !is_document) script_note(syntax->extension, "<<<");
  syntax->has_here_document |= is_document;
  reader->at += length + (duplicates || operator[length] == (is_document ? '-' : '|'));
  skip_blanks(reader);
  const char *start = reader->at, *text = without_fields(script_read_word(reader, WORD_ENDS, WORD_ARGUMENT));
  if (is_document) text = read_document(reader, text, strlen(text) == (size_t)(reader->at - start));
  enum redirection_kind kind = is_text ? REDIRECT_TEXT : is_input ? REDIRECT_INPUT : REDIRECT_OUTPUT;
  if (duplicates && is_descriptor(text)) kind = REDIRECT_DESCRIPTOR;
  else if (duplicates) script_note(syntax->extension, ">&FILE");
  struct redirection *redirection = script_keep(level->script, malloc(sizeof *redirection));
  *redirection = (struct redirection){kind, text, kind == REDIRECT_OUTPUT && length > 1, level->command.redirections};
  level->command.redirections = redirection;
  level->command.is_read |= kind == REDIRECT_OUTPUT && !is_listed("/dev/null /dev/stderr", text);
}

static void take_parenthesis(struct level *level) {
  struct script_reader *reader = level->reader;
  struct script *script = level->script;
  const char *inside = reader->at + 1 + strspn(reader->at + 1, " \t");
  if (*inside == ')' && word_count(level) <= 1) {
    begin_function(level, word_count(level) == 1 ? words_of(level)[0] : NULL);
    reader->at = inside + 1;
    return;
  }
  script->syntax.seems_incomplete |= *inside == ')';
  end_command(level);
  if (script_read_arithmetic(reader)) script_note(script->syntax.ambiguity, "((...))");
  else {
    reader->at++;
    script_read_subshell(reader, ')', false);
  }
  script->syntax.has_subshell |= script->depth == 1 && level->function_end < 0;
  end_block(level);
}

static size_t separator_length(const char *at) {
  static const char *const longer[] = {";;&", ";;", ";&", "&&", "||", "|&"};
  for (size_t i = 0; i < sizeof longer / sizeof *longer; i++)
    if (strncmp(at, longer[i], strlen(longer[i])) == 0) return strlen(longer[i]);
  return 1;
}

static void note_separator(struct script *script, const char *separator) {
  struct script_syntax *syntax = &script->syntax;
  if (is_listed(";;& ;& |&", separator)) script_note(syntax->extension, "%s", separator);
  syntax->has_branch |= strcmp(separator, "||") == 0;
  syntax->seems_incomplete |= separator[0] == ')';
  syntax->ends_with_ampersand = strcmp(separator, "&") == 0 && script->depth == 1;
}

static void take_separator(struct level *level) {
  struct script_reader *reader = level->reader;
  char separator[sizeof level->command.separator] = "";
  memcpy(separator, reader->at, separator_length(reader->at));
  reader->at += strlen(separator);
  const bool has_command = word_count(level) > 0, ends_line = separator[0] == '\n';
  level->command.is_read |= is_listed("| |&", separator);
  end_command(level);
  strcpy(level->command.separator, separator);
  note_separator(level->script, separator);
  level->in_pattern |= is_listed(";; ;;& ;&", separator);
  level->needs_more = is_listed("&& || | |&", separator);
  /* A command in a pipeline or in the background has its own shell. */
  level->is_final &= ends_line || separator[0] == ';';
  if (has_command || !ends_line) level->is_conditional = level->needs_more;
  if (ends_line && reader->after_documents != NULL) {
    if (reader->after_documents > reader->at) reader->at = reader->after_documents;
    reader->after_documents = NULL;
  }
}

/* Returns true if the token has ended a command. */
static bool take_token(struct level *level) {
  struct script_reader *reader = level->reader;
  const char next = *reader->at;
  const bool redirects = is_one_of(next, "<>") || strncmp(reader->at, "&>", 2) == 0, is_word = strchr(WORD_ENDS, next) == NULL;
  level->needs_more = level->script->syntax.ends_with_ampersand = false;
  if ((redirects || is_word) && level->command.number == 0) level->command.number = ++level->script->command_count;
  if (level->in_pattern && is_one_of(next, "(|)")) level->in_pattern = *reader->at++ != ')';
  else if (redirects) take_redirection(level);
  else if (is_word) take_word(level);
  else if (next == '(') take_parenthesis(level);
  else {
    take_separator(level);
    return true;
  }
  return false;
}

bool script_descend(struct script_reader *reader) {
  struct script *script = reader->script;
  if (script->depth < MAX_DEPTH) {
    script->depth++;
    return true;
  }
  script->exceeded = "is nested too deeply to be examined";
  script->is_stopped = true;
  reader->at += strlen(reader->at);
  return false;
}

void script_close(struct script_reader *reader, char end) {
  reader->script->syntax.seems_incomplete |= *reader->at != end;
  reader->at += *reader->at != '\0';
}

static const char *read_commands(struct script_reader *reader, char end, bool is_substitution) {
  struct script *script = reader->script;
  struct level level = {.reader = reader, .script = script, .function_end = -1, .is_substitution = is_substitution};
  if (!script_descend(reader)) return NULL;
  for (char next; skip_blanks(reader), (next = *reader->at) != '\0' && !script->is_stopped && (next != end || level.in_pattern);) {
    if (next == '#') reader->at = strchrnul(reader->at, '\n');
    else if (take_token(&level) && level.is_final && end == '\0') break;
  }
  if (!script->is_stopped) end_command(&level);
  script->syntax.seems_incomplete |= level.blocks != 0 || level.needs_more;
  script_close(reader, end);
  free(level.words.data);
  script->depth--;
  return level.output;
}

const char *script_read_subshell(struct script_reader *reader, char end, bool is_substitution) {
  const struct script_scope scope = reader->script->scope;
  const char *output = read_commands(reader, end, is_substitution);
  reader->script->scope = scope;
  return output;
}

void script_read(struct script *script, const char *text) { read_commands(&(struct script_reader){.script = script, .at = text}, '\0', false); }
