/*
 * Looks up a user's groups in 64 threads at once, as Ganesha's workers do, and prints how the lookups ended.
 * Usage: group-lookups UID FUNCTION, where FUNCTION is the one that hangs. With -DDIRECTORY, this is the directory client.
 */
#define _GNU_SOURCE
#include <grp.h>
#include <pthread.h>
#include <pwd.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { workers = 64, request_gid = 3001, head_gid = 3002 };

#ifdef DIRECTORY
const char *hanging;
atomic_int blocked;

static void ask_server(const char *function) {
  usleep(2000);
  if (strcmp(function, hanging) != 0) return;
  blocked++;
  for (;;) pause();
}

int getpwuid_r(uid_t uid, struct passwd *user, char *buffer, size_t size, struct passwd **result) {
  ask_server("getpwuid_r");
  snprintf(buffer, size, "wren");
  *user = (struct passwd){.pw_name = buffer, .pw_uid = uid, .pw_gid = uid};
  *result = user;
  return 0;
}

int getgrouplist(const char *name, gid_t primary, gid_t *groups, int *count) {
  ask_server("getgrouplist");
  groups[0] = head_gid;
  return *count = 1;
}
#else
extern const char *hanging;
extern atomic_int blocked;
static atomic_int from_head, from_request, ended;
static gid_t request_groups[] = {request_gid};

static struct {
  void *saved;
  uid_t uid;
  gid_t gid;
  unsigned count;
  gid_t *groups;
} request = {.count = 1, .groups = request_groups};

_Thread_local void *op_ctx;

static void *serve(void *context) {
  op_ctx = context;
  struct passwd user, *found;
  char buffer[1024];
  gid_t groups[32] = {0};
  int count = 32;
  if (getpwuid_r(request.uid, &user, buffer, sizeof buffer, &found) == 0 && found != NULL)
    getgrouplist(user.pw_name, user.pw_gid, groups, &count);
  from_head += groups[0] == head_gid;
  from_request += groups[0] == request_gid;
  ended++;
  return NULL;
}

int main(int argc, char **argv) {
  request.uid = (uid_t)atoi(argv[1]);
  hanging = argv[2];
  pthread_t thread;
  for (int index = 0; index < workers; index++)
    if (pthread_create(&thread, NULL, serve, &request) != 0) return 1;
  while (blocked + ended < workers) usleep(1000);
  printf("{\"blocked\":%d,\"fromHead\":%d,\"fromRequest\":%d}\n", blocked, from_head, from_request);
  return 0;
}
#endif
