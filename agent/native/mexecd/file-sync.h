/*
 * Makes the files on this machine's NFS mounts agree with their servers, without blocking the event loop. Each file system has a worker
 * (sync-worker.h), and all requests that arrive during one of its rounds share the next. docs/design/jobs.md gives the reasons.
 */
#ifndef PROVISION_FILE_SYNC_H
#define PROVISION_FILE_SYNC_H

#include <stdbool.h>

#include "endpoint.h"
#include "sync-worker.h"

/* Both texts are NULL if all went well. */
struct sync_result {
  char *warning; /* names a mount that was left out */
  char *failure; /* names a mount that has refused the data of a file which the user has open */
};

/* A request for a flush or a refresh. Its owner fills in the first five fields. */
struct sync_wait {
  void (*done)(void *owner, const struct sync_result *result);
  void *owner;
  /* The wait includes this directory's file system even if its server is silent. It can be NULL, and can change during the wait. */
  const char *directory;
  uint32_t uid;
  bool is_patient; /* while all CPUs are busy, the refresh may wait for others that share it */

  struct sync_result result;
  bool waiting;
  enum sync_kind kind;
  uint64_t ticket; /* 0 until a round has been requested for it */
  struct sync_wait *next;
};

/* Starts a wait. Returns false, and never calls `done`, if this machine has no mount that needs it. */
bool sync_begin(struct sync_wait *wait, enum sync_kind kind);
/* Ends a wait without calling `done`. It does nothing if the wait is over. */
void sync_cancel(struct sync_wait *wait);

/* Handles an epoll event on a worker's socket. */
void sync_serve(struct endpoint *endpoint);
/* Ends waits and starts rounds. `done` may free its owner, so do not call this while epoll events are pending. Returns the ms until the
 * next call is due, or -1. */
int syncs_check(void);

/* The latest write that a server has refused. The kernel does not record whose write it was. */
struct write_failure {
  uint64_t number; /* counts the failures; 0 if there was none */
  int64_t found_ms;
  char text[256];
};
const struct write_failure *sync_last_write_failure(void);

#endif
