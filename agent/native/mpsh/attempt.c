#define _GNU_SOURCE
#include "attempt.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../common/words.h"
#include "../mpwatch/path-table.h"
#include "../mpwatch/report.h"
#include "child.h"
#include "remote-job.h"

/* The user sets this variable. */
#define NODE_SHELL_VARIABLE "MPMAKE_NODE_SHELL"

struct job {
  const struct line *line;
  const struct recipe *recipe;
  const char *inherited;
  struct run_loss *loss;
  char marker[MARKER_BYTES + 1];
  int output, errors;
  const struct originals *originals;
  bool *is_cancelled;
};

static void set_watch_variable(const struct job *job) {
  const struct build_state *build = job->line->build;
  char *ignored = must(strdup(getenv(IGNORE_VARIABLE) == NULL ? "" : getenv(IGNORE_VARIABLE))), *text;
  for (char *newline = ignored; (newline = strchr(newline, '\n')) != NULL;) *newline = ' ';
  const char options[] = {job->recipe->compiles ? WATCH_COMPILES : '-', build->any_architecture ? WATCH_ANY_ARCHITECTURE : '-',
                          job->originals->target.content != NULL ? WATCH_TARGET_COPY : '-',
                          job->originals->command_file.content != NULL ? WATCH_COMMAND_COPY : '-', '\0'};
  if (asprintf(&text, "%s\n%s\n%s\n%s\n%s", job->marker, options, job->inherited, ignored, build->shared) < 0) abort();
  setenv(WATCH_VARIABLE, text, 1);
}

static int run_job(const void *context) {
  const struct job *job = context;
  const struct line *line = job->line;
  const char *shell = getenv(NODE_SHELL_VARIABLE);
  const char *const first[] = {shell == NULL ? "/usr/lib/provision/mpmake/sh" : shell, WATCH_MODE, line->target, line->file};
  size_t count = 0;
  while (line->arguments[count] != NULL) count++;
  char **words = must(calloc(count + 5, sizeof *words));
  memcpy(mempcpy(words, first, sizeof first), line->arguments, count * sizeof *words);
  set_watch_variable(job);
  dup2(job->output >= 0 ? job->output : job->errors, STDOUT_FILENO);
  dup2(job->errors, STDERR_FILENO);
  return remote_job_run(&(struct remote_job){line, job->recipe, words, job->loss});
}

/* The marker's first byte does not occur in UTF-8 text. */
static bool create_marker(char *marker) {
  if (getrandom(marker, MARKER_BYTES, 0) != MARKER_BYTES) return false;
  for (int i = 0; i < MARKER_BYTES; i++) marker[i] = (char)('0' + (marker[i] & 63));
  marker[0] = '\xfe';
  return true;
}

static bool is_same_file(int one, int other) {
  struct stat a, b;
  return fstat(one, &a) == 0 && fstat(other, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

/* Returns the content of a file in memory, or NULL if it is empty. */
static const char *map_file(int file, size_t *length) {
  struct stat status;
  *length = fstat(file, &status) == 0 ? (size_t)status.st_size : 0;
  const char *bytes = *length == 0 ? NULL : mmap(NULL, *length, PROT_READ, MAP_PRIVATE, file, 0);
  return bytes == MAP_FAILED ? must(NULL) : bytes;
}

static void separate_records(struct attempt *attempt, const struct job *job) {
  size_t length;
  const char *start = map_file(job->errors, &length), *at = start, *end = at == NULL ? NULL : at + length;
  while (at != end) {
    const char *marker = memmem(at, (size_t)(end - at), job->marker, MARKER_BYTES);
    const char *record = marker == NULL ? end : marker + MARKER_BYTES, *last = memchr(record, '\0', (size_t)(end - record));
    buffer_add(&attempt->errors, at, (size_t)((last == NULL ? end : marker) - at));
    if (last == NULL) break;
    buffer_add(&attempt->records, record, (size_t)(last + 1 - record));
    attempt->is_complete |= record[0] == RECORD_END;
    at = last + 1;
  }
  if (start != NULL) munmap((void *)start, length);
}

/* A line that has used a file which differs would otherwise run twice in full, or wait for ever for a file that only this machine gets. */
static bool is_futile(const void *context) {
  const struct job *job = context;
  struct attempt so_far = {0};
  struct question question = {0};
  separate_records(&so_far, job);
  snprintf(question.node, sizeof question.node, "%.127s", job->loss->node);
  *job->is_cancelled = attempt_compare(job->line, &so_far, &question) == STAY_DIFFERENT;
  free(so_far.errors.data);
  free(so_far.records.data);
  return *job->is_cancelled;
}

/* The descriptor is above 2 even if make's own standard descriptors are closed. */
static int create_file(const char *name) {
  const int file = memfd_create(name, MFD_CLOEXEC), moved = fcntl(file, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  close(file);
  return moved;
}

struct attempt attempt_run(const struct line *line, const struct recipe *recipe, const char *inherited, struct run_loss *loss,
                           const struct originals *originals) {
  const bool is_merged = is_same_file(STDOUT_FILENO, STDERR_FILENO);
  struct job job = {.line = line, .recipe = recipe, .inherited = inherited, .loss = loss, .output = is_merged ? -1 : create_file("output"), .errors = create_file("errors")};
  struct attempt attempt = {.loss = loss, .output = job.output};
  job.is_cancelled = &attempt.is_cancelled;
  job.originals = attempt.originals = originals;
  /* The child clears this when it has reached the agent. */
  loss->declined = true;
  if (job.errors < 0 || (!is_merged && job.output < 0) || !create_marker(job.marker)) return attempt;
  attempt.status = child_run(run_job, is_futile, &job);
  separate_records(&attempt, &job);
  close(job.errors);
  return attempt;
}

static bool write_all(int file, const void *bytes, size_t length) {
  for (const char *at = bytes; length > 0;) {
    const ssize_t wrote = write(file, at, length);
    if (wrote < 0 && errno == EAGAIN) poll(&(struct pollfd){.fd = file, .events = POLLOUT}, 1, -1);
    else if (wrote < 0 && errno != EINTR) return false;
    if (wrote <= 0) continue;
    at += wrote;
    length -= (size_t)wrote;
  }
  return true;
}

static bool write_output(const struct attempt *attempt, int output_file, int error_file) {
  size_t length;
  const char *output = map_file(attempt->output, &length);
  const bool has_written = write_all(output_file, output, length);
  return write_all(error_file, attempt->errors.data, attempt->errors.length) && has_written;
}

bool attempt_print(const struct attempt *attempt) { return write_output(attempt, STDOUT_FILENO, STDERR_FILENO); }

/* The same line gets the same file in each build, so that repeated failures do not fill /tmp. */
static unsigned line_hash(const struct line *line) {
  char directory[PATH_MAX];
  uint64_t hash = hash_bytes(HASH_START, line->target, strlen(line->target));
  if (getcwd(directory, sizeof directory) != NULL) hash = hash_bytes(hash, directory, strlen(directory));
  for (char **word = line->arguments; *word != NULL; word++) hash = hash_bytes(hash, *word, strlen(*word) + 1);
  return (unsigned)(hash >> 32);
}

void attempt_keep_output(const struct line *line, const struct attempt *attempt, char *path, size_t size) {
  struct stat status;
  /* TMPDIR is not used, because it may belong to the build. */
  const size_t length = (size_t)snprintf(path, size, "/tmp/mpmake-%u", geteuid());
  mkdir(path, 0700);
  const bool is_private = lstat(path, &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == geteuid() && (status.st_mode & 077) == 0;
  snprintf(path + length, size - length, "/%.100s-%08x.log", line->target[0] == '\0' ? "line" : last_part(line->target), line_hash(line));
  const int file = is_private ? open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600) : -1;
  if (file < 0 || !write_output(attempt, file, file)) path[0] = '\0';
  if (file >= 0) close(file);
}
