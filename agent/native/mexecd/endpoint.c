#define _GNU_SOURCE
#include "endpoint.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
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

int listen_at(const char *path, unsigned mode) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  if (strlen(path) >= sizeof address.sun_path) {
    errno = ENAMETOOLONG;
    return -1;
  }
  strcpy(address.sun_path, path);
  unlink(path);
  const int file = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  const bool is_bound = file >= 0 && bind(file, (struct sockaddr *)&address, sizeof address) == 0;
  return is_bound && chmod(path, mode) == 0 && listen(file, 4096) == 0 ? file : -1;
}

int endpoints_wait(struct epoll_event *events, int most, int timeout) { return epoll_wait(epoll, events, most, timeout); }

int64_t monotonic_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}
