#include "path-table.h"

#include <stdlib.h>
#include <string.h>

#include "../common/wire.h"

uint64_t hash_bytes(uint64_t hash, const void *bytes, size_t length) {
  for (size_t i = 0; i < length; i++) hash = (hash ^ ((const uint8_t *)bytes)[i]) * 0x100000001b3u;
  return hash;
}

static struct path_entry **bucket_of(const struct path_table *table, const char *path) {
  return &table->buckets[hash_bytes(HASH_START, path, strlen(path)) % table->capacity];
}

static void link_entry(struct path_table *table, struct path_entry *entry) {
  struct path_entry **bucket = bucket_of(table, entry->path);
  entry->same_bucket = *bucket;
  *bucket = entry;
}

static void grow(struct path_table *table) {
  free(table->buckets);
  table->capacity = table->capacity * 4 + 509;
  table->buckets = must(calloc(table->capacity, sizeof *table->buckets));
  for (struct path_entry *entry = table->newest; entry != NULL; entry = entry->older) link_entry(table, entry);
}

struct path_entry *path_entry(struct path_table *table, const char *path) {
  if (table->count == table->capacity) grow(table);
  for (struct path_entry *entry = *bucket_of(table, path); entry != NULL; entry = entry->same_bucket)
    if (strcmp(entry->path, path) == 0) return entry;
  struct path_entry *entry = must(calloc(1, sizeof *entry + strlen(path) + 1));
  strcpy(entry->path, path);
  entry->older = table->newest;
  table->newest = entry;
  table->count++;
  link_entry(table, entry);
  return entry;
}
