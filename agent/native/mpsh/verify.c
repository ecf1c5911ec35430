/* Checks that the files which a line has used on a node are the same on this machine. */
#define _GNU_SOURCE
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../client/query.h"
#include "../common/words.h"
#include "../mpwatch/path-table.h"
#include "../mpwatch/report.h"
#include "../mpwatch/shared-list.h"
#include "attempt.h"

/* An entry is looked for at this many places of the hash set. If all are taken, its file is compared again next time. */
#define PROBES 16
#define PATHS_PER_REQUEST 1000

/* The key includes the state of this machine's file, so that a file which the build has changed is compared again. */
static uint64_t key_of(const struct build_state *build, const char *node, const char *path) {
  struct stat status = {0};
  if (shared_root_length(build->shared, path) != strlen(path)) stat(path, &status);
  const bool has_content = !S_ISDIR(status.st_mode) || path[strlen(path) - 1] == '/';
  const uint64_t state[] = {status.st_ino, has_content ? (uint64_t)status.st_ctim.tv_sec : 0, has_content ? (uint64_t)status.st_ctim.tv_nsec : 0};
  return hash_bytes(hash_bytes(hash_bytes(HASH_START, node, strlen(node) + 1), path, strlen(path) + 1), state, sizeof state) | 1;
}

/* Returns the place that holds the key, or else a free place, or else NULL. A race between two lines can only lose an entry. */
static uint64_t *place_of(struct build_state *build, uint64_t key) {
  for (unsigned i = 0; i < PROBES; i++) {
    uint64_t *place = &build->verified[((key >> 24) + i) % VERIFIED_ENTRIES];
    if (*place == key || *place == 0) return place;
  }
  return NULL;
}

struct batch {
  struct buffer paths;
  uint64_t keys[PATHS_PER_REQUEST];
  size_t count;
};

static enum stay compare(struct build_state *build, struct batch *batch, struct question *question) {
  struct buffer request = {0}, differing = {0};
  if (batch->count == 0) return STAY_NONE;
  buffer_add8(&batch->paths, '\0');
  json_text(&request, "kind", "compare");
  json_text(&request, "node", question->node);
  json_text(&request, "paths", (const char *)buffer_bytes(&batch->paths));
  if (!query_agent(&request, &differing)) return STAY_UNWATCHED;
  if (differing.length > 0) {
    const char *first = (const char *)buffer_bytes(&differing);
    snprintf(question->detail, sizeof question->detail, "%.*s", (int)strcspn(first, "\n"), first);
    return STAY_DIFFERENT;
  }
  for (size_t i = 0; i < batch->count; i++) {
    uint64_t *place = place_of(build, batch->keys[i]);
    if (place != NULL) *place = batch->keys[i];
  }
  batch->count = batch->paths.length = 0;
  return STAY_NONE;
}

/* Checks a record that says where a path leads. A standard utility may have any version, but sh must not be dash there and bash here. */
static enum stay compare_name(const char *record, struct question *question) {
  char path[PATH_MAX], found[PATH_MAX] = "";
  const char *newline = strchrnul(record, '\n'), *name = found;
  snprintf(path, sizeof path, "%.*s", (int)(newline - record - 1), record + 1);
  if (record[0] == RECORD_UTILITY) name = realpath(path, found) == NULL ? "" : last_part(found);
  else if (readlink(path, found, sizeof found - 1) < 0) name = "";
  if (*newline != '\0' && strcmp(name, newline + 1) == 0) return STAY_NONE;
  snprintf(question->detail, sizeof question->detail, "%.255s", path);
  return STAY_DIFFERENT;
}

static enum stay compare_absent(const char *path, struct question *question) {
  struct stat status;
  if (stat(path, &status) != 0) return STAY_NONE;
  snprintf(question->detail, sizeof question->detail, "%.255s", path);
  return STAY_DIFFERENT;
}

enum stay attempt_verify(const struct line *line, const struct attempt *attempt, struct question *question) {
  FOR_EACH_RECORD(record, attempt) {
    if (record[0] != RECORD_STOPPED) continue;
    /* A file that differs explains a failure better than a suspicion does. */
    if (record[1] == 'A' + STAY_TEMPORARY && attempt_compare(line, attempt, question) == STAY_DIFFERENT) return STAY_DIFFERENT;
    snprintf(question->detail, sizeof question->detail, "%.255s", record[1] == '\0' ? "" : record + 2);
    return record[1] > 'A' && record[1] < 'A' + STAY_REASONS ? (enum stay)(record[1] - 'A') : STAY_MACHINE;
  }
  return attempt->is_complete ? attempt_compare(line, attempt, question) : STAY_UNWATCHED;
}

enum stay attempt_compare(const struct line *line, const struct attempt *attempt, struct question *question) {
  static struct batch batch;
  enum stay stay = STAY_NONE;
  batch.count = batch.paths.length = 0;
  FOR_EACH_RECORD(record, attempt) {
    if (record[0] == RECORD_UTILITY || record[0] == RECORD_LINK) stay = compare_name(record, question);
    if (record[0] == RECORD_ABSENT) stay = compare_absent(record + 1, question);
    if (record[0] == RECORD_USED && record[1] == '/') {
      const uint64_t key = key_of(line->build, question->node, record + 1), *place = place_of(line->build, key);
      if (place != NULL && *place == key) continue;
      batch.keys[batch.count++] = key;
      buffer_add(&batch.paths, record + 1, strlen(record + 1));
      buffer_add8(&batch.paths, '\n');
      if (batch.count == PATHS_PER_REQUEST) stay = compare(line->build, &batch, question);
    }
    if (stay != STAY_NONE) return stay;
  }
  return compare(line->build, &batch, question);
}
