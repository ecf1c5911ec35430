#define _GNU_SOURCE
#include "endpoint.h"

#include <stddef.h>
#include <time.h>
#include <unistd.h>

static int epoll;

bool endpoints_begin(void) {
  epoll = epoll_create1(EPOLL_CLOEXEC);
  return epoll >= 0;
}

void watch(struct endpoint *endpoint, uint32_t events) {
  if (endpoint->file < 0 || endpoint->watched == events) return;
  struct epoll_event event = {.events = events, .data.ptr = endpoint};
  const int change = events == 0 ? EPOLL_CTL_DEL : endpoint->watched == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;
  if (epoll_ctl(epoll, change, endpoint->file, &event) == 0) endpoint->watched = events;
}

void close_endpoint(struct endpoint *endpoint) {
  if (endpoint->file < 0) return;
  watch(endpoint, 0);
  close(endpoint->file);
  endpoint->file = -1;
  endpoint->watched = 0;
}

int endpoints_wait(struct epoll_event *events, int most, int timeout) { return epoll_wait(epoll, events, most, timeout); }

int64_t monotonic_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}
