/* A hash table from strings to flags, which keeps the order of insertion. */
#ifndef PROVISION_PATH_TABLE_H
#define PROVISION_PATH_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct path_entry {
  struct path_entry *same_bucket, *older;
  unsigned flags;
  char path[];
};

struct path_table {
  struct path_entry **buckets, *newest;
  size_t count, capacity;
};

/* Returns the entry of a path, and adds it without flags if it is missing. Entries never move. */
struct path_entry *path_entry(struct path_table *table, const char *path);

#define HASH_START 0xcbf29ce484222325u
/* Continues an FNV-1a hash. */
uint64_t hash_bytes(uint64_t hash, const void *bytes, size_t length);

#endif
