#define _GNU_SOURCE
#include "news.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Changes older than this are forgotten, because NFS caches have expired by then: the default acdirmax (nfs(5)) plus a margin. */
#define OLDEST_SECONDS 62

void news_add(struct news *news, const char *directories, size_t length, double now) {
  for (size_t at = 0; at < length; at += strlen(directories + at) + 1) {
    size_t i = 0;
    while (i < news->count && strcmp(news->entries[i].path, directories + at) != 0) i++;
    if (i == news->count) {
      if (news->count == news->capacity) {
        news->capacity = news->capacity * 2 + 64;
        news->entries = realloc(news->entries, news->capacity * sizeof *news->entries);
        if (news->entries == NULL) abort();
      }
      news->entries[news->count++].path = strdup(directories + at);
      if (news->entries[i].path == NULL) abort();
    }
    news->entries[i].at = now;
  }
}

static void forget_old(struct news *news, double now) {
  size_t kept = 0;
  for (size_t i = 0; i < news->count; i++) {
    if (now - news->entries[i].at > OLDEST_SECONDS) free(news->entries[i].path);
    else news->entries[kept++] = news->entries[i];
  }
  news->count = kept;
}

static int newest_first(const void *left, const void *right) {
  const struct news_entry *a = left, *b = right;
  return a->at < b->at ? 1 : a->at > b->at ? -1 : 0;
}

static int shortest_first(const void *left, const void *right) {
  const struct news_entry *a = left, *b = right;
  const size_t one = strlen(a->path), other = strlen(b->path);
  return one < other ? -1 : one > other ? 1 : strcmp(a->path, b->path);
}

void news_tell(struct news *news, char *text, size_t size, double now) {
  size_t fit = 0, used = 1;
  forget_old(news, now);
  if (news->count > 0) qsort(news->entries, news->count, sizeof *news->entries, newest_first);
  /* The 8 extra bytes per entry cover a five-digit age, a space and a newline. */
  while (fit < news->count && used + strlen(news->entries[fit].path) + 8 <= size) used += strlen(news->entries[fit++].path) + 8;
  if (fit > 0) qsort(news->entries, fit, sizeof *news->entries, shortest_first);
  char *to = text;
  *to = '\0';
  for (size_t i = 0; i < fit; i++) to += sprintf(to, "%u %s\n", (unsigned)((now - news->entries[i].at) * 1000), news->entries[i].path);
}
