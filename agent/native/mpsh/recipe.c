/* Decides from the text of a recipe line whether it must run locally, because make provides no such information. */
#define _GNU_SOURCE
#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "recipe.h"

#define COUNT(list) (sizeof(list) / sizeof *(list))

static bool listed(const char *word, const char *const *list, size_t count) {
  for (size_t i = 0; i < count; i++)
    if (strcmp(word, list[i]) == 0) return true;
  return false;
}

/* Commands that finish faster than a remote job could start. */
static const char *const cheap[] = {
    ":", "[", "basename", "break", "case", "cat", "cd", "chmod", "cmp", "cp", "cut", "dirname", "do", "done", "echo", "elif", "else", "env", "esac",
    "eval", "exit", "expr", "export", "false", "fi", "for", "grep", "head", "if", "in", "install", "ln", "ls", "mkdir", "mv", "printf", "pwd", "read",
    "rm", "rmdir", "sed", "set", "sort", "tail", "test", "then", "touch", "tr", "trap", "true", "umask", "uname", "unset", "until", "wc", "while", "{", "}", "!"};

/* Programs that modify an existing file. They run locally, because a retry after a node failure could apply the change twice. */
static const char *const in_place[] = {"ar", "patch", "ranlib", "strip", "truncate", "dd", "git", "ed", "objcopy"};

/* Programs that must run locally, because they act on this machine or interact with its user. */
static const char *const of_here[] = {"sudo", "su", "mount", "umount", "systemctl", "service", "docker", "podman", "ldconfig", "depmod", "mknod", "chown", "ssh", "gdb", "vi", "less"};

static const char *last_part(const char *path) {
  const char *slash = strrchr(path, '/');
  return slash == NULL ? path : slash + 1;
}

/* Returns true if the program is in the list, ignoring a prefix and a version: x86_64-linux-gnu-ar and gcc-ar-12 both match "ar". */
static bool is_tool(const char *word, const char *const *list, size_t count) {
  char name[64];
  snprintf(name, sizeof name, "%s", last_part(word));
  for (char *dash; (dash = strrchr(name, '-')) != NULL && isdigit((unsigned char)dash[1]);) *dash = '\0';
  const char *dash = strrchr(name, '-');
  return listed(name, list, count) || (dash != NULL && listed(dash + 1, list, count));
}

static bool is_make(const char *word) {
  const char *name = last_part(word);
  return strcmp(name, "make") == 0 || strcmp(name, "gmake") == 0 || strcmp(name, "mpmake") == 0 || strcmp(name, "ninja") == 0 || strcmp(name, "cargo") == 0;
}

static bool is_assignment(const char *word) {
  const char *c = word;
  while (isalnum((unsigned char)*c) || *c == '_') c++;
  return c > word && *c == '=';
}

/* Returns true if the word is a path whose contents differ between machines, such as /tmp. /usr, /bin and /etc count as identical. */
static bool of_one_machine(const char *word, const char *top) {
  static const char *const roots[] = {"/tmp/", "/var/", "/run/", "/dev/", "/proc/", "/sys/", "/root/", "/mnt/", "/media/"};
  const char *path = strchr(word, '/');
  if (path == NULL || (path != word && path[-1] != '=' && path[-1] != 'I' && path[-1] != 'L')) return false;
  if (strcmp(path, "/dev/null") == 0) return false;
  /* The build tree is shared with the nodes, even if it lies below one of these directories. */
  const size_t length = top == NULL ? 0 : strlen(top);
  if (length > 1 && strncmp(path, top, length) == 0 && (path[length] == '/' || path[length] == '\0')) return false;
  for (size_t i = 0; i < COUNT(roots); i++)
    if (strncmp(path, roots[i], strlen(roots[i])) == 0) return true;
  return strcmp(path, "/tmp") == 0;
}

const char *recipe_word(const char *script, char *word, unsigned size) {
  unsigned length = 0;
  const char *c = script;
  while (*c != '\0' && strchr(" \t\n;&|<>()`", *c) != NULL) c++;
  if (*c == '\0') return NULL;
  char quote = 0;
  for (; *c != '\0' && (quote != 0 || strchr(" \t\n;&|<>()`", *c) == NULL); c++) {
    if (*c == quote) quote = 0;
    else if (quote == 0 && (*c == '\'' || *c == '"')) quote = *c;
    else {
      if (*c == '\\' && quote != '\'' && c[1] != '\0') c++;
      if (length + 1 < size) word[length++] = *c;
    }
  }
  word[length] = '\0';
  return c;
}

static bool matches(const char *target, const char *patterns) {
  char each[256];
  for (const char *at = patterns; at != NULL && (at = recipe_word(at, each, sizeof each)) != NULL;)
    if (fnmatch(each, target, 0) == 0) return true;
  return false;
}

static struct recipe stay(enum recipe_place place, const char *reason) { return (struct recipe){.place = place, .reason = reason, .command = "(here)"}; }

/* Returns whether the script starts a background process with `&`. On a node, that process would be killed when the job exits. */
static bool leaves_something(const char *script) {
  for (const char *c = script; (c = strchr(c, '&')) != NULL; c++) {
    if (c[1] == '&') c++;
    else if (c[1] != '>' && (c == script || (c[-1] != '>' && c[-1] != '<' && c[-1] != '\\'))) return true;
  }
  return false;
}

/* Returns whether the separator characters between `from` and `to` start a new command. */
static bool begins(const char *from, const char *to) {
  for (const char *c = from; c < to; c++) {
    if (strchr(";&|\n(`", *c) != NULL) return true;
    if (strchr("<>", *c) != NULL) return false;
  }
  return false;
}

struct recipe recipe_judge(const char *script, const char *target, const char *home_patterns, const char *top) {
  static const char *const opening[] = {"if", "then", "else", "elif", "do", "while", "until", "!", "{", "env", "exec", "time", "nice", "eval", "@"};
  struct recipe judged = {.place = RECIPE_AT_ONCE, .reason = "cheap", .command = ""};
  char word[512];
  bool first = true;
  if (strstr(script, "$MAKE") != NULL || strstr(script, "${MAKE") != NULL || strstr(script, "--jobserver") != NULL) return stay(RECIPE_AT_ONCE, "runs make");
  if (matches(target, home_patterns)) return stay(RECIPE_HERE, "MPMAKE_HOME");
  const char *after = script;
  for (const char *at = script, *next; (next = recipe_word(at, word, sizeof word)) != NULL; at = next) {
    const char *start = at;
    while (*start != '\0' && strchr(" \t\n;&|<>()`", *start) != NULL) start++;
    if (begins(after, start)) first = true;
    after = next;
    if (of_one_machine(word, top)) judged = stay(RECIPE_HERE, "names a directory of this machine");
    if (!first) continue;
    if (is_make(word)) return stay(RECIPE_AT_ONCE, "runs make");
    if (is_assignment(word) || listed(word, opening, COUNT(opening))) continue;
    first = false;
    if (judged.place == RECIPE_HERE || listed(last_part(word), cheap, COUNT(cheap))) {
      if (strcmp(word, "read") == 0) judged = stay(RECIPE_HERE, "reads what is typed");
      continue;
    }
    if (is_tool(word, in_place, COUNT(in_place))) judged = stay(RECIPE_HERE, "changes a file in place");
    else if (is_tool(word, of_here, COUNT(of_here))) judged = stay(RECIPE_HERE, "is about this machine");
    else {
      judged.place = RECIPE_ANYWHERE;
      if (judged.command[0] == '\0') snprintf(judged.command, sizeof judged.command, "%.31s", last_part(word));
      if (strlen(judged.programs) + strlen(word) + 1 < sizeof judged.programs) strcat(strcat(judged.programs, word), "\n");
    }
  }
  if (judged.place == RECIPE_ANYWHERE) {
    judged.reason = "";
    if (strncmp(target, "install", 7) == 0 || strncmp(target, "uninstall", 9) == 0) return stay(RECIPE_HERE, "installs");
    if (strstr(script, ">>") != NULL || strstr(script, "sed -i") != NULL) return stay(RECIPE_HERE, "changes a file in place");
    if (leaves_something(script)) return stay(RECIPE_HERE, "leaves something running");
  }
  return judged;
}
