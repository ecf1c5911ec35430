#define _GNU_SOURCE
#include "journal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../client/client.h"
#include "../client/terminal.h"
#include "../common/words.h"

#define HEADER_START "mexec list\t"
#define VERSION 1

static const char *const result_names[RESULTS] = {"left", "done", "status", "signal", "lost", "timeout"};

_Noreturn void journal_fail(const char *action, const char *path) {
  say("cannot %s %s: %s\ntry: --output DIR, to keep the logs and results in another directory", action, path, strerror(errno));
  exit(STATUS_FAILED);
}

static void choose_directory(struct journal *journal, const struct journal_options *options, const struct tasks *tasks) {
  char target[PATH_MAX];
  struct stat status;
  int length;
  if (options->output != NULL) length = snprintf(journal->directory, MAX_OUTPUT_PATH, "%s", options->output);
  else if (tasks->is_stream) length = snprintf(journal->directory, MAX_OUTPUT_PATH, "stdin-%016" PRIx64 ".mexec", tasks_hash(tasks));
  else {
    /* A list has the same journal under each of its symbolic links. */
    const bool is_link = lstat(options->list, &status) == 0 && S_ISLNK(status.st_mode) && realpath(options->list, target) != NULL;
    length = snprintf(journal->directory, MAX_OUTPUT_PATH, "%s.mexec", is_link ? target : options->list);
  }
  if (length < MAX_OUTPUT_PATH) return;
  errno = ENAMETOOLONG;
  journal_fail("create", "the output directory");
}

/* Returns the working directory as the header stores it. It is relative if it contains the journal, so that both can be moved together. */
static char *stored_directory(const struct journal *journal, const char *working) {
  char own[PATH_MAX];
  struct buffer text = {0};
  const size_t length = strlen(working);
  if (realpath(journal->directory, own) == NULL) journal_fail("open", journal->directory);
  if (strncmp(own, working, length) == 0 && (own[length] == '/' || own[length] == '\0')) {
    buffer_add8(&text, '.');
    for (const char *at = own + length; *at != '\0'; at++)
      if (*at == '/') buffer_add(&text, "/..", 3);
  } else {
    for (const char *at = working; *at != '\0'; at++) buffer_add8(&text, (uint8_t)*at < ' ' ? '?' : (uint8_t)*at);
  }
  buffer_add8(&text, '\0');
  return (char *)text.data;
}

const char *journal_resolve(const struct journal *journal, const char *stored, char path[PATH_MAX]) {
  char joined[PATH_MAX];
  return join_path(journal->directory, stored, joined) && realpath(joined, path) != NULL ? path : stored;
}

static uint32_t setting_count(const struct journal *journal) { return (uint32_t)(journal->settings.length / sizeof(struct setting)); }

static void add_setting(struct journal *journal, const char *name, const char *value) {
  const struct setting setting = {must(strdup(name)), must(strdup(value)), setting_count(journal) + 1};
  buffer_add(&journal->settings, &setting, sizeof setting);
}

static void read_setting(struct journal *journal, char *text) {
  const char *name = strsep(&text, "\t"), *value = strsep(&text, "\n");
  if (text != NULL) add_setting(journal, name, value);
}

static int compare_settings(const void *left, const void *right) {
  const struct setting *one = left, *other = right;
  const int order = strcmp(one->name, other->name);
  return order != 0 ? order : (one->position > other->position) - (one->position < other->position);
}

static void copy_name(char copy[PATH_MAX], const char *name) {
  snprintf(copy, PATH_MAX, "%s", name);
  for (char *at = copy; (at = strpbrk(at, "\t\n")) != NULL;) *at = '?';
}

const struct setting *journal_setting(const struct journal *journal, const char *name, uint32_t position) {
  const struct setting *all = (const struct setting *)journal->settings.data;
  char stored[PATH_MAX];
  copy_name(stored, name);
  uint32_t after = 0;
  for (uint32_t end = setting_count(journal); after < end;) {
    const uint32_t middle = after + (end - after) / 2;
    if (compare_settings(&all[middle], &(struct setting){.name = stored, .position = position}) <= 0) after = middle + 1;
    else end = middle;
  }
  if (after > 0 && strcmp(all[after - 1].name, stored) == 0) return &all[after - 1];
  return after < setting_count(journal) && strcmp(all[after].name, stored) == 0 ? &all[after] : NULL;
}

void journal_format_setting(struct buffer *records, const char *name, const char *value) {
  char stored[PATH_MAX];
  copy_name(stored, name);
  const char *parts[] = {"=\t", stored, "\t", value, "\n"};
  for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) buffer_add(records, parts[i], strlen(parts[i]));
}

bool journal_add_settings(const struct journal *journal, const struct buffer *records) {
  return records->length == 0 || dprintf(fileno(journal->file), "%.*s", (int)records->length, (char *)records->data) > 0;
}

void journal_forget_settings(struct journal *journal) {
  struct setting *all = (struct setting *)journal->settings.data;
  for (uint32_t i = 0; i < setting_count(journal); i++) {
    free(all[i].name);
    free(all[i].value);
  }
  free(all);
  journal->settings = (struct buffer){0};
}

/* Returns the working directory in the header. */
static const char *read_header(const char *path, char *header) {
  char *rest = header;
  const unsigned long version = strncmp(header, HEADER_START, strlen(HEADER_START)) == 0 ? strtoul(header + strlen(HEADER_START), &rest, 10) : 0;
  rest[strcspn(rest, "\n")] = '\0';
  if (version > VERSION) say("%s was written by a newer Provision", path);
  else if (version == 0 || *rest != '\t') say("%s is not the journal of a list\ntry: --output DIR, to use another directory", path);
  else return rest + 1;
  exit(STATUS_FAILED);
}

/* Skips a damaged line, whose task then runs again. */
static void read_result(const char *text, uint32_t position, struct tasks *tasks) {
  struct task_id id;
  char result[16], node[128];
  uint32_t line, milliseconds;
  uint8_t value;
  int end = 0;
  sscanf(text, "%16" SCNx64 "%16" SCNx64 "-%" SCNu32 " %" SCNu32 " %15s %" SCNu8 " %127s %" SCNu32 "%n", &id.high, &id.low, &id.occurrence, &line, result, &value, node, &milliseconds, &end);
  struct task *task = end > 0 && text[end] == '\n' ? tasks_find(tasks, id) : NULL;
  for (uint8_t each = 0; task != NULL && each < RESULTS; each++) {
    if (strcmp(result, result_names[each]) != 0) continue;
    task->result = each;
    task->value = value;
    task->log_line = line;
    task->position = position;
    task->milliseconds = milliseconds;
    task_set_node(task, node);
  }
}

/* Returns the length of the part that stays valid, which excludes a last line that a crash or a full disk has cut off. */
static off_t read_journal(struct journal *journal, const char *path, bool fresh, struct tasks *tasks) {
  char *text = NULL;
  size_t size = 0;
  off_t valid = 0;
  for (ssize_t length; (length = getline(&text, &size, journal->file)) > 0; valid += length) {
    const bool is_complete = text[length - 1] == '\n';
    const char *directory = valid == 0 ? read_header(path, text) : NULL;
    if (fresh || !is_complete) break;
    if (directory != NULL) add_setting(journal, DIRECTORY_SETTING, directory);
    else if (strncmp(text, "=\t", 2) == 0) read_setting(journal, text + 2);
    else read_result(text, setting_count(journal), tasks);
  }
  if (valid == 0) add_setting(journal, DIRECTORY_SETTING, journal->working_directory);
  qsort(journal->settings.data, setting_count(journal), sizeof(struct setting), compare_settings);
  if (ferror(journal->file)) journal_fail("read", path);
  free(text);
  return valid;
}

static void lock(const struct journal *journal, const char *path) {
  /* Unlike flock, this kind of lock is also effective between an NFS server and its clients. */
  struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
  if (fcntl(fileno(journal->file), F_OFD_SETLK, &whole) == 0) return;
  if (errno != EAGAIN && errno != EACCES) journal_fail("lock", path);
  say("this list is already running: another mexec is using %s\ntry: mps", journal->directory);
  exit(STATUS_FAILED);
}

void journal_open(struct journal *journal, const struct journal_options *options, struct tasks *tasks) {
  char path[PATH_MAX], logs[PATH_MAX];
  choose_directory(journal, options, tasks);
  snprintf(path, sizeof path, "%s/journal", journal->directory);
  snprintf(logs, sizeof logs, "%s/logs", journal->directory);
  if (!options->dry_run && mkdir(journal->directory, 0777) != 0 && errno != EEXIST) journal_fail("create", journal->directory);
  const int file = open(path, O_CLOEXEC | O_NOFOLLOW | (options->dry_run ? O_RDONLY : O_RDWR | O_CREAT | O_APPEND), 0666);
  if (file < 0 && options->dry_run && errno == ENOENT) return;
  if (file < 0) journal_fail("open", path);
  journal->file = must(fdopen(file, "r"));
  if (!options->dry_run) lock(journal, path);
  journal->working_directory = stored_directory(journal, options->working_directory);
  const off_t valid = read_journal(journal, path, options->fresh, tasks);
  if (!options->dry_run) {
    if (mkdir(logs, 0777) != 0 && errno != EEXIST) journal_fail("create", logs);
    if (ftruncate(file, valid) != 0) journal_fail("write", path);
    /* The results that --fresh has discarded must not return after a power failure. */
    if (valid == 0 && (dprintf(file, HEADER_START "%d\t%s\n", VERSION, journal->working_directory) < 0 || fdatasync(file) != 0)) journal_fail("write", path);
  }
}

bool journal_add(const struct journal *journal, const struct task *task) {
  return dprintf(fileno(journal->file), "%016" PRIx64 "%016" PRIx64 "-%" PRIu32 "\t%" PRIu32 "\t%s\t%u\t%s\t%" PRIu32 "\n", task->id.high, task->id.low, task->id.occurrence,
                 task->log_line, result_names[task->result], task->value, task->node, task->milliseconds) > 0;
}

bool journal_close(struct journal *journal) { return fdatasync(fileno(journal->file)) == 0 && fclose(journal->file) == 0; }

void journal_log_path(const struct journal *journal, const struct task *task, char path[PATH_MAX]) {
  /* The hash keeps a task from replacing the log of another that had this line number before the list was edited. */
  const uint64_t hash = (task->id.high ^ task->id.low) + task->id.occurrence;
  snprintf(path, PATH_MAX, "%s/logs/%06" PRIu32 "-%08" PRIx32 ".log", journal->directory, task->log_line, (uint32_t)(hash ^ hash >> 32));
}
