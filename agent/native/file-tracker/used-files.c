#define _GNU_SOURCE
#include "used-files.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "../common/wire.h"
#include "file-systems.h"

#define BUCKETS 16384
#define FILES_MOST 100000
#define PRUNE_STEP 1024

static struct used_file *buckets[BUCKETS];
static size_t count, prune_at = PRUNE_STEP;

static struct used_file **place_of(const char *key) {
  const size_t length = key_length(key);
  size_t hash = 0;
  for (size_t i = 0; i < length; i++) hash = 31 * hash + (unsigned char)key[i];
  struct used_file **place = &buckets[hash % BUCKETS];
  while (*place != NULL && (key_length((*place)->key) != length || memcmp((*place)->key, key, length) != 0)) place = &(*place)->next;
  return place;
}

struct used_file *used_files_find(const char *key) { return *place_of(key); }

struct used_file *used_files_add(const char *key) {
  struct used_file **place = place_of(key);
  if (*place != NULL) return *place;
  *place = must(calloc(1, sizeof **place + key_length(key)));
  (*place)->use = FILE_READ;
  memcpy((*place)->key, key, key_length(key));
  count++;
  return *place;
}

void used_files_visit(void (*visit)(struct used_file *file)) {
  for (size_t i = 0; i < BUCKETS; i++)
    for (struct used_file *file = buckets[i]; file != NULL; file = file->next) visit(file);
}

/* Events cannot show that a file is gone: the kernel merges those of one name, which loses the order of creations and deletions. */
bool used_files_prune(void) {
  if (count < prune_at) return true;
  for (size_t i = 0; i < BUCKETS; i++) {
    for (struct used_file **place = &buckets[i], *file; (file = *place) != NULL;) {
      struct stat status;
      char path[PATH_MAX];
      if (key_resolve(file->key, &status, path) || errno != ENOENT) {
        place = &file->next;
        continue;
      }
      *place = file->next;
      free(file);
      count--;
    }
  }
  prune_at = count + count / 2 + PRUNE_STEP;
  return count <= FILES_MOST;
}
