#define _GNU_SOURCE
#include "tasks.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../client/client.h"
#include "../client/terminal.h"
#include "command-check.h"

#define MAX_TASKS 1000000
#define MAX_LIST_MIB 256
#define MAX_REPORTED_LINES 10

static const char *name_of(const char *path) { return strcmp(path, "-") == 0 ? "standard input" : path; }

static _Noreturn void reject(const char *path, const char *reason) {
  say("cannot read the list from %s: %s", name_of(path), reason);
  exit(STATUS_USAGE);
}

void hide_from_children(const void *memory, size_t length) {
  const uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
  const uintptr_t start = ((uintptr_t)memory + page - 1) / page * page, end = ((uintptr_t)memory + length) / page * page;
  if (start < end) madvise((void *)start, end - start, MADV_DONTFORK);
}

/* Returns the text with a newline after its last line. */
static struct buffer read_text(const char *path, bool *is_stream) {
  struct buffer text = {0};
  struct stat status;
  const bool is_stdin = strcmp(path, "-") == 0;
  const int file = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0 || fstat(file, &status) != 0) reject(path, strerror(errno));
  *is_stream = is_stdin || !S_ISREG(status.st_mode) || status.st_nlink == 0;
  for (ssize_t got = -1; got != 0;) {
    buffer_reserve(&text, CHUNK);
    got = read(file, text.data + text.length, CHUNK);
    if (got > 0) text.length += (size_t)got;
    else if (got < 0 && errno == EAGAIN) poll(&(struct pollfd){.fd = file, .events = POLLIN}, 1, -1);
    else if (got < 0 && errno != EINTR) reject(path, strerror(errno));
    if (text.length > (size_t)MAX_LIST_MIB << 20) reject(path, "it is larger than 256 MiB");
  }
  if (!is_stdin) close(file);
  if (memchr(text.data, '\0', text.length) != NULL) reject(path, "it contains a NUL byte; save it as UTF-8 text, with one command on each line");
  buffer_add8(&text, '\n');
  return text;
}

struct list_check {
  const char *path;
  const struct list_shell *shell;
  uint32_t errors;
  uint32_t preparing_line; /* the first line since the last ordinary task that may be meant to set up the shell, or 0 */
  uint32_t suspect_line;   /* the first such line that is more likely a task, or 0 */
  bool has_warned;
};

static const char no_later_effect[] =
    "has no effect on later lines, because each has its own shell; join it to them with &&, or put it in ( ) if it is a task";

static void report_line(struct list_check *list, uint32_t line, const char *error) {
  if (++list->errors <= MAX_REPORTED_LINES) say("%s: line %u %s", name_of(list->path), line, error);
}

static void check_task(struct list_check *list, struct task *task) {
  struct command_check check = {.error = "is longer than 131,071 bytes; put the command in a script"};
  if (strlen(task->command) <= MAX_LINE_BYTES) check = command_check(list->shell, task->command);
  task->needs_bash = check.needs_bash;
  if (check.error != NULL) report_line(list, task->line, check.error);
  else if (check.may_prepare) {
    uint32_t *first = check.is_likely_task ? &list->suspect_line : &list->preparing_line;
    if (*first == 0) *first = task->line;
  } else if (list->preparing_line != 0) {
    report_line(list, list->preparing_line, no_later_effect);
    list->preparing_line = 0;
  } else if (list->suspect_line != 0 && !list->has_warned) {
    say("warning: %s: line %u %s", name_of(list->path), list->suspect_line, no_later_effect);
    list->has_warned = true;
  }
}

unsigned __int128 hash_more(unsigned __int128 hash, const void *bytes, size_t length) {
  for (size_t i = 0; i < length; i++) hash = (hash ^ ((const uint8_t *)bytes)[i]) * ((unsigned __int128)1 << 88 | 0x13b);
  return hash;
}

static struct task_id id_of(const char *command) {
  const unsigned __int128 hash = hash_more(HASH_START, command, strlen(command));
  return (struct task_id){.high = (uint64_t)(hash >> 64), .low = (uint64_t)hash};
}

static int compare_ids(const struct task_id *left, const struct task_id *right) {
  if (left->high != right->high) return left->high < right->high ? -1 : 1;
  if (left->low != right->low) return left->low < right->low ? -1 : 1;
  return (left->occurrence > right->occurrence) - (left->occurrence < right->occurrence);
}

static int compare_id_with_task(const void *id, const void *task) { return compare_ids(id, &(*(struct task *const *)task)->id); }

static int compare_tasks(const void *left, const void *right) { return compare_id_with_task(&(*(struct task *const *)left)->id, right); }

static void number_equal_commands(struct tasks *tasks) {
  tasks->by_id = must(calloc(tasks->count + 1, sizeof *tasks->by_id));
  for (size_t i = 0; i < tasks->count; i++) {
    tasks->by_id[i] = &tasks->all[i];
    /* The line number sorts equal commands until they have their occurrences. */
    tasks->all[i].id.occurrence = tasks->all[i].line;
  }
  qsort(tasks->by_id, tasks->count, sizeof *tasks->by_id, compare_tasks);
  for (size_t i = 0; i < tasks->count; i++) {
    struct task_id *id = &tasks->by_id[i]->id, *previous = i == 0 ? NULL : &tasks->by_id[i - 1]->id;
    id->occurrence = previous != NULL && previous->high == id->high && previous->low == id->low ? previous->occurrence + 1 : 1;
  }
}

struct tasks tasks_read(const char *path, const char *shell_option, struct list_shell *shell) {
  static const char byte_order_mark[] = "\xef\xbb\xbf";
  struct tasks tasks = {0};
  struct buffer all = {0};
  const struct buffer text = read_text(path, &tasks.is_stream);
  char *const limit = (char *)text.data + text.length;
  struct list_check check = {.path = path, .shell = shell};
  uint32_t line = 1;
  bool has_text = false;
  for (char *start = (char *)text.data, *next; start < limit; start = next, line++) {
    char *end = memchr(start, '\n', (size_t)(limit - start));
    next = end + 1;
    while (end > start && end[-1] == '\r') end--;
    *end = '\0';
    /* A list that is joined from several files can have the mark on any line. */
    if (strncmp(start, byte_order_mark, 3) == 0) start += 3;
    start += strspn(start, " \t");
    if (*start == '\0') continue;
    if (!has_text) shell_choose(shell, shell_option, start);
    has_text = true;
    /* Comments are checked too, because a file with only CR between its lines can start with one. */
    const bool has_return = strchr(start, '\r') != NULL;
    if (has_return) report_line(&check, line, "contains a carriage return; end the lines with LF or CRLF");
    if (has_return || *start == '#') continue;
    if (++tasks.count > MAX_TASKS) reject(path, "it has more than 1,000,000 tasks");
    struct task task = {.id = id_of(start), .command = start, .line = line};
    check_task(&check, &task);
    buffer_add(&all, &task, sizeof task);
  }
  if (check.errors > 0) {
    say("%u %s invalid; no task was started", check.errors, check.errors == 1 ? "line is" : "lines are");
    exit(STATUS_USAGE);
  }
  tasks.all = (struct task *)all.data;
  number_equal_commands(&tasks);
  hide_from_children(text.data, text.length);
  hide_from_children(all.data, all.length);
  hide_from_children(tasks.by_id, tasks.count * sizeof *tasks.by_id);
  return tasks;
}

struct task *tasks_find(const struct tasks *tasks, struct task_id id) {
  struct task **found = bsearch(&id, tasks->by_id, tasks->count, sizeof *tasks->by_id, compare_id_with_task);
  return found == NULL ? NULL : *found;
}

uint64_t tasks_hash(const struct tasks *tasks) {
  uint64_t hash = 0;
  for (size_t i = 0; i < tasks->count; i++) hash = (hash ^ tasks->by_id[i]->id.high) * 0x100000001b3 + tasks->by_id[i]->id.low;
  return hash;
}

static int compare_names(const void *left, const void *right) { return strcmp(left, right); }

void task_set_node(struct task *task, const char *name) {
  static void *names;
  const char **known = tfind(name, &names, compare_names);
  if (known == NULL) known = must(tsearch(must(strdup(name)), &names, compare_names));
  task->node = *known;
}
