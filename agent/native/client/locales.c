#define _GNU_SOURCE
#include "locales.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../common/words.h"
#include "environment.h"

/* The list is explicit, because terminals pass other data through SSH in variables such as LC_TERMINAL. */
static const char variables[] = "LANG LC_ALL LC_CTYPE LC_NUMERIC LC_TIME LC_COLLATE LC_MONETARY LC_MESSAGES LC_PAPER LC_NAME LC_ADDRESS "
                                "LC_TELEPHONE LC_MEASUREMENT LC_IDENTIFICATION";

/* Appends the locale's name and a space if the text starts with an assignment to one of the variables. */
static void take_assignment(struct buffer *names, const char *text) {
  char variable[32];
  const size_t length = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_");
  snprintf(variable, sizeof variable, "%.*s", (int)length, text);
  if (text[length] != '=' || !is_listed(variables, variable)) return;
  const char *at = text + length + 1;
  for (at += strspn(at, "'\"\\"); *at != '\0' && (isalnum((uint8_t)*at) || strchr("_.@+-", *at) != NULL); at++)
    buffer_add8(names, (uint8_t)*at);
  buffer_add8(names, ' ');
}

/* A command can select a locale itself, as in `LC_ALL=de_DE.UTF-8 sort`. */
static void take_script(struct buffer *names, const char *text) {
  for (const char *at = text; (at = strchr(at, 'L')) != NULL; at++)
    if (at == text || (!isalnum((uint8_t)at[-1]) && at[-1] != '_')) take_assignment(names, at);
}

void locales_add(const struct run_options *options, struct buffer *request) {
  if (options->recipe && !options->needs_locale) return;
  char **environment = options->environment != NULL ? options->environment : environ;
  const char *overriding = variable_in(environment, "LC_ALL"), *path = variable_in(environment, "LOCPATH");
  struct buffer names = {0};
  for (char **each = environment; *each != NULL; each++) {
    if (overriding == NULL || overriding[0] == '\0' || strncmp(*each, "LC_ALL=", 7) == 0) take_assignment(&names, *each);
    if (is_exported_function(*each, NULL)) take_script(&names, *each);
  }
  for (char **each = options->arguments; *each != NULL; each++) take_script(&names, *each);
  if (names.length == 0) return;
  buffer_add8(&names, '\0');
  json_text(request, "locales", (const char *)buffer_bytes(&names));
  if (path != NULL && path[0] != '\0') json_text(request, "localePath", path);
  free(names.data);
}
