/* The messages from mpsh to mpmake, one for each connection of a SOCK_SEQPACKET socket. */
#ifndef PROVISION_QUESTION_H
#define PROVISION_QUESTION_H

#include <stdbool.h>
#include <stdint.h>

#include "stay.h"

enum question_kind {
  QUESTION_SLOT,      /* requests a slot, which the sender holds until it exits or requests another */
  QUESTION_SUCCEEDED, /* reports that the line has succeeded on `node`; has no reply */
  QUESTION_ONLY_HERE, /* reports that the line has succeeded here after it failed on `node`; has no reply */
  QUESTION_LOST,      /* reports that the line's job was lost, with mexec's message in `detail`; has no reply */
};

struct question {
  uint8_t kind;
  uint8_t stay;
  bool compiles;
  bool runs_once;   /* the target is listed in MPMAKE_REMOTE */
  uint8_t returns;  /* how often the line has returned from a remote slot */
  uint8_t losses;   /* how often its remote job has been lost */
  bool may_leave_again; /* the reason in `stay` may pass while the line waits */
  bool is_retry;    /* mpmake has sent the line to find out whether earlier returns still apply */
  bool has_missed_node; /* the line has waited for a local CPU while a remote slot was free */
  uint64_t rule;    /* mpmake records run times and returns under this key */
  int holder;       /* the PID of an enclosing line that no longer needs its slot, or 0 */
  char command[32]; /* mpmake records the failures on each node under this name */
  char target[128];
  char node[128];   /* the node from which the line has returned, or empty */
  char detail[256]; /* the file or option to which `stay` refers; for STAY_FAILED, the file with the node's output */
};

struct answer {
  bool is_remote;
  long copy_bytes_most; /* the largest old target that the line may hold in memory during its attempt */
  char excluded[2048]; /* comma-separated names of the nodes on which this command has kept failing */
};

/* Sends a message to mpmake, and waits for the reply to a request for a slot. If mpmake has exited, the reply is "local". */
struct answer question_send(const char *socket_name, const struct question *question);

#endif
