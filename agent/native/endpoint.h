/* Descriptors that mexecd's loop watches. */
#ifndef PROVISION_ENDPOINT_H
#define PROVISION_ENDPOINT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/epoll.h>

enum place { PLACE_CONTROL, PLACE_LISTENER, PLACE_SIGNALS, PLACE_CONNECTION, PLACE_STDIN, PLACE_STDOUT, PLACE_STDERR, PLACE_STATUS };

struct endpoint {
  enum place place;
  int file;         /* -1: closed */
  uint32_t watched; /* events */
  void *owner;      /* the connection or the job */
};

/* False with errno set. */
bool endpoints_begin(void);

/* `events` 0: not at all, since a pipe without a writer would wake us for ever. */
void watch(struct endpoint *endpoint, uint32_t events);
void close_endpoint(struct endpoint *endpoint);

/* What has happened within so many ms (-1: however long it takes); each event's data.ptr is its endpoint. Returns how many, or -1. */
int endpoints_wait(struct epoll_event *events, int most, int timeout);

#endif
