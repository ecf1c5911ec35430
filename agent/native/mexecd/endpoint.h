/* File descriptors that mexecd's event loop watches. */
#ifndef PROVISION_ENDPOINT_H
#define PROVISION_ENDPOINT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/epoll.h>

enum place {
  PLACE_CONTROL, PLACE_LISTENER, PLACE_SIGNALS, PLACE_CONNECTION, PLACE_STDIN, PLACE_STDOUT, PLACE_STDERR, PLACE_STATUS, PLACE_SYNC
};

struct endpoint {
  enum place place;
  int file;         /* -1: closed */
  uint32_t watched; /* the epoll events that are currently watched */
  void *owner;      /* the connection, the job or the file system */
};

/* Creates the epoll instance. Returns false with errno set on failure. */
bool endpoints_begin(void);

/* Sets the events to watch. 0 removes the descriptor from epoll, because a pipe without a writer would report EPOLLHUP forever. */
void watch(struct endpoint *endpoint, uint32_t events);
void close_endpoint(struct endpoint *endpoint);

/* Replaces the file at `path` with a listening socket. Returns its descriptor, or -1 with errno set. */
int listen_at(const char *path, unsigned mode);

/* Waits up to `timeout` ms (-1: no limit). Returns the number of events, or -1. Each event's data.ptr is its endpoint. */
int endpoints_wait(struct epoll_event *events, int most, int timeout);

/* Returns the time by which the event loop computes its timeouts. */
int64_t monotonic_ms(void);

#endif
