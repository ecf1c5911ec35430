/* The list of directories that the build has recently written to. Does no I/O. */
#ifndef PROVISION_NEWS_H
#define PROVISION_NEWS_H

#include <stddef.h>

struct news_entry {
  char *path;
  double at; /* time of the last change, in seconds */
};

struct news {
  struct news_entry *entries;
  size_t count, capacity;
};

/* Records the directories that a finished recipe line may have changed. Each path is NUL-terminated. */
void news_add(struct news *news, const char *directories, size_t length, double now);

/* Writes one line "AGE_MS PATH" per directory, parents first, and a NUL. Drops entries that are older than any node's NFS cache. */
void news_tell(struct news *news, char *text, size_t size, double now);

#endif
