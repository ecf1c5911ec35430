/* Lists the directories that the build has recently changed, so that nodes can refresh their NFS caches for them. Does no I/O. */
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

/* Records that a recipe line may have changed these directories. `directories` is a sequence of NUL-terminated paths. */
void news_add(struct news *news, const char *directories, size_t length, double now);

/* Writes one line "AGE_MS PATH" per changed directory to `text`, parents first. Omits changes so old that NFS caches have expired. */
void news_tell(struct news *news, char *text, size_t size, double now);

#endif
