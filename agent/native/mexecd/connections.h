/* Client connections on the local socket. The kernel provides each client's identity. */
#ifndef PROVISION_CONNECTIONS_H
#define PROVISION_CONNECTIONS_H

#include "endpoint.h"
#include "../common/wire.h"

/* Listens at `path` and lets all users connect. Returns false with errno set on failure. */
bool connections_listen(const char *path);

void connection_accept(void);
/* Handles an epoll event on a connection, and forwards the client's frames to the agent. */
void connection_serve(struct endpoint *endpoint, uint32_t events);
/* Queues a frame from the agent for the client, or handles HANG_UP or REFRESH. Does nothing if the client has disconnected. */
void connection_take_frame(enum frame type, uint32_t id, const uint8_t *payload, size_t length);
/* Sends queued output without blocking and frees closed connections. Call it only after all epoll events have been handled. */
void connections_flush(void);

/* Closes the local socket and all its connections. */
void connections_end(void);

#endif
