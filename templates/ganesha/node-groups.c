/*
 * Preloaded into NFS-Ganesha, so that Manage_Gids does not lock out the users that only nodes know.
 *
 * With Manage_Gids, Ganesha replaces the groups in a request with those that the head has for the UID, and refuses a UID
 * that the head does not know. The functions below give such a UID the groups of its request instead. They do the same
 * for system accounts, because a UID below 1000 belongs to different accounts on the head and on a node.
 *
 * A lookup blocks its worker thread while a directory server hangs. Only a few lookups run at once, so that the other
 * workers still serve the nodes' root file systems. A request that gets no turn also keeps its own groups.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

enum { first_regular_uid = 1000, max_request_groups = 16, nobody_gid = 65534 };
enum { max_lookups = 8, turn_wait_seconds = 1 };

/* Starts the names of the invented accounts. No real name can contain it. */
static const char marker = ':';

/* Ganesha's struct user_cred. */
struct credentials {
  uid_t uid;
  gid_t gid;
  unsigned count;
  gid_t *groups;
};

/* The start of Ganesha's struct req_op_context in releases 4 to 6. The thread-local variable op_ctx points to it. */
struct context {
  struct context *saved;
  struct credentials credentials;
};

/* Returns the credentials of the request that this thread is serving, or NULL if there is none. */
static const struct credentials *current_request(void) {
  const struct context *const *context = dlsym(RTLD_DEFAULT, "op_ctx");
  return context == NULL || *context == NULL ? NULL : &(*context)->credentials;
}

static sem_t turns;

/* True from the time that a thread has waited for a turn in vain until a lookup ends. */
static atomic_bool is_stalled;

/* The UID that this thread looked up last. Ganesha asks for its groups next. */
static _Thread_local uid_t latest_uid;

__attribute__((constructor)) static void create_turns(void) { sem_init(&turns, 0, max_lookups); }

/* Returns false if the lookup must be skipped. It waits briefly, so that a burst of requests does not lose groups. */
static bool begin_lookup(void) {
  if (is_stalled) return sem_trywait(&turns) == 0;
  struct timespec deadline;
  clock_gettime(CLOCK_MONOTONIC, &deadline);
  deadline.tv_sec += turn_wait_seconds;
  while (sem_clockwait(&turns, CLOCK_MONOTONIC, &deadline) != 0) {
    if (errno == EINTR) continue;
    is_stalled = true;
    return false;
  }
  return true;
}

static void end_lookup(void) {
  is_stalled = false;
  sem_post(&turns);
}

int getpwuid_r(uid_t uid, struct passwd *user, char *buffer, size_t size, struct passwd **result) {
  __typeof__(getpwuid_r) *real = dlsym(RTLD_NEXT, "getpwuid_r");
  if (current_request() == NULL) return real(uid, user, buffer, size, result);
  latest_uid = uid;
  *result = NULL;
  if (uid >= first_regular_uid && begin_lookup()) {
    int error = real(uid, user, buffer, size, result);
    end_lookup();
    if (*result != NULL) return error;
  }
  int length = snprintf(buffer, size, "%c%u", marker, uid);
  if ((size_t)length >= size) return ERANGE;
  char *empty = buffer + length;
  *user = (struct passwd){buffer, empty, uid, nobody_gid, empty, empty, empty};
  *result = user;
  return 0;
}

int getgrouplist(const char *name, gid_t primary, gid_t *groups, int *count) {
  __typeof__(getgrouplist) *real = dlsym(RTLD_NEXT, "getgrouplist");
  const struct credentials *request = current_request();
  if (request == NULL) return real(name, primary, groups, count);
  if (name[0] != marker && begin_lookup()) {
    int found = real(name, primary, groups, count);
    end_lookup();
    return found;
  }
  int capacity = *count;
  /* The comparison also detects a release with another layout. The user then has only the request's primary group. */
  bool is_usable = request->uid == latest_uid && request->count <= max_request_groups;
  *count = is_usable ? (int)request->count : 0;
  if (*count > capacity) return -1;
  if (*count > 0) memcpy(groups, request->groups, (size_t)*count * sizeof *groups);
  return *count;
}
