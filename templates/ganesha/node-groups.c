/*
 * Preloaded into NFS-Ganesha, so that Manage_Gids does not lock out the users that only nodes know.
 *
 * With Manage_Gids, Ganesha replaces the groups in a request with those that the head has for the UID, and refuses a UID
 * that the head does not know. The functions below give such a UID the groups of its request instead. They do the same
 * for system accounts, because a UID below 1000 belongs to different accounts on the head and on a node.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { first_regular_uid = 1000, max_request_groups = 16, nobody_gid = 65534 };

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

int getpwuid_r(uid_t uid, struct passwd *user, char *buffer, size_t size, struct passwd **result) {
  __typeof__(getpwuid_r) *real = dlsym(RTLD_NEXT, "getpwuid_r");
  int error = real(uid, user, buffer, size, result);
  if (current_request() == NULL || (*result != NULL && uid >= first_regular_uid)) return error;
  int length = snprintf(buffer, size, "%c%u", marker, uid);
  if ((size_t)length >= size) return ERANGE;
  char *empty = buffer + length;
  *user = (struct passwd){buffer, empty, uid, nobody_gid, empty, empty, empty};
  *result = user;
  return 0;
}

int getgrouplist(const char *name, gid_t primary, gid_t *groups, int *count) {
  __typeof__(getgrouplist) *real = dlsym(RTLD_NEXT, "getgrouplist");
  if (name[0] != marker) return real(name, primary, groups, count);
  const struct credentials *request = current_request();
  int capacity = *count;
  /* The comparison also detects a release with another layout. The user then has only the request's primary group. */
  bool is_usable =
      request != NULL && request->uid == strtoul(name + 1, NULL, 10) && request->count <= max_request_groups;
  *count = is_usable ? (int)request->count : 0;
  if (*count > capacity) return -1;
  if (*count > 0) memcpy(groups, request->groups, (size_t)*count * sizeof *groups);
  return *count;
}
