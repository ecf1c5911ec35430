/* The process that flushes and refreshes one NFS file system, because these calls wait for its server. */
#ifndef PROVISION_SYNC_WORKER_H
#define PROVISION_SYNC_WORKER_H

#include <stdint.h>
#include <sys/types.h>

enum sync_kind {
  SYNC_FLUSH = 1,   /* send all cached writes to the server */
  SYNC_REFRESH = 2, /* flush, and then discard the cached names and attributes */
};

#define UNWRITTEN_USERS_MOST 32

struct sync_report {
  int error;       /* errno if the work could not be done */
  int write_error; /* errno if the server has refused a write since the previous report */
  unsigned user_count;
  uint32_t users[UNWRITTEN_USERS_MOST]; /* who still have such a file open */
};

/* Starts a worker and returns its socket, or -1 with errno set. The worker replies to each byte, an enum sync_kind, with a struct
 * sync_report, and exits when the socket is closed. Between requests it holds nothing that would prevent an unmount. */
int sync_worker_start(dev_t device);

#endif
