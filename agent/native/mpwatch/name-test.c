#define _GNU_SOURCE
#include "name-test.h"

#include <stdlib.h>
#include <string.h>

#include "../common/wire.h"
#include "../common/words.h"

/* The C library tries at least 50 names. */
#define REJECTED_NAMES 16
/* Numbered names differ in fewer characters, and other recipes can predict them. */
#define DIFFERENCES_LEAST 3

struct name_test {
  struct name_test *next;
  pid_t pid;
  enum stay stay;
  unsigned names, calls_since_name;
  bool has_risen, has_fallen;
  char first[PATH_MAX], last[PATH_MAX];
};

static struct name_test **test_of(struct watch *watch, pid_t pid) {
  struct name_test **link = &watch->name_tests;
  while (*link != NULL && (*link)->pid != pid) link = &(*link)->next;
  return link;
}

static bool is_fresh_sibling(const char *path, const char *previous) {
  const char *name = last_part(path), *other = last_part(previous);
  unsigned differences = 0;
  if (name - path != other - previous || strncmp(path, previous, (size_t)(name - path)) != 0) return false;
  while (*name != '\0' && *other != '\0') differences += *name++ != *other++;
  return differences >= DIFFERENCES_LEAST;
}

bool name_test_offer(struct watch *watch, pid_t pid, const char *path, enum stay stay) {
  struct name_test **link = test_of(watch, pid), *test = *link;
  if (test == NULL) {
    *link = test = must(malloc(sizeof *test));
    *test = (struct name_test){.pid = pid, .stay = stay};
    strcpy(test->first, path);
  } else if (!is_fresh_sibling(path, test->last) || !is_fresh_sibling(path, test->first)) {
    name_test_end(watch, pid);
    return false;
  } else *(strcmp(path, test->last) > 0 ? &test->has_risen : &test->has_fallen) = true;
  strcpy(test->last, path);
  test->calls_since_name = 0;
  if (++test->names <= REJECTED_NAMES) return false;
  /* Sorted names come from a list, as when workers claim tasks and skip those that are taken. */
  if (!test->has_risen || !test->has_fallen) {
    name_test_end(watch, pid);
    return false;
  }
  *link = test->next;
  free(test);
  return true;
}

bool name_test_rejects_call(struct watch *watch, pid_t pid) {
  struct name_test *test = *test_of(watch, pid);
  if (test == NULL) return false;
  /* One other call may come between two names, because sem_open(3) looks each name up first. */
  if (test->calls_since_name > 1) name_test_end(watch, pid);
  return test->calls_since_name++ == 0;
}

void name_test_end(struct watch *watch, pid_t pid) {
  const struct name_test *test = *test_of(watch, pid);
  if (test != NULL) watch_stop(watch, test->stay, test->first);
}
