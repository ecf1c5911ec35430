#ifndef PROVISION_QUERY_H
#define PROVISION_QUERY_H

#include "../common/wire.h"

/* Closes the JSON object in `request`, sends it to the agent and frees it. Returns true if the agent has completed the request; `text`
 * then holds the response, followed by a NUL that its length does not count. Prints nothing. */
bool query_agent(struct buffer *request, struct buffer *text);

/* Like query_agent, but waits at most `reply_ms` for the response. It first tries the open connection `file`, unless that is -1. Returns
 * true if the agent has responded, or if `reply_ms` is 0 and the request has been sent. */
bool notify_agent(struct buffer *request, int file, int reply_ms);

#endif
