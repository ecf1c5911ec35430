/* mexecd's end of its socket pair with the agent. Frames in both directions carry a stream ID (wire.h). */
#ifndef PROVISION_CONTROL_H
#define PROVISION_CONTROL_H

#include <sys/types.h>

#include "../common/wire.h"

/* Maximum number of supplementary groups of a user (NGROUPS_MAX). */
#define GROUPS_MOST 65536u

void control_begin(int file);
/* Closes the connection to the agent. Frames are discarded until the next control_begin. */
void control_end(void);

/* Both functions queue a frame for the agent. control_flush sends it. */
void tell(enum frame type, uint32_t stream, const void *payload, size_t length);
void tell32(enum frame type, uint32_t stream, uint32_t value);
/* Reads up to min(`most`, CHUNK) bytes and queues them as a frame for the agent, if any were read. Returns the result of read(2). */
ssize_t tell_from(int file, size_t most, enum frame type, uint32_t stream);

/* Sends queued frames without blocking. Returns false if the agent has disconnected. */
bool control_flush(void);
/* Returns true if the queue for the agent is too long. mexecd then stops reading from jobs and clients. */
bool control_is_behind(void);
/* Waits up to `timeout` ms for the agent's socket to become readable or writable, or `other` readable. Returns true if the socket is readable. */
bool control_wait(int other, int timeout);
/* Passes each complete frame to `take`, which may modify the payload. Returns false on disconnection or an oversized frame. */
bool control_read(void (*take)(enum frame type, uint32_t stream, uint8_t *payload, size_t length));

#endif
