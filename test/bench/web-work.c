/* A web server on port 8080 with a thread for each connection. A request for /N uses N microseconds of CPU time. Requests have no body. */
#define _GNU_SOURCE
#include <netinet/in.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

static const char response[] = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

static long cpu_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void *serve(void *argument) {
  const int connection = (int)(intptr_t)argument;
  char request[4096];
  size_t length = 0;
  for (ssize_t got; (got = read(connection, request + length, sizeof request - 1 - length)) > 0;) {
    request[length += (size_t)got] = '\0';
    if (strstr(request, "\r\n\r\n") == NULL) continue;
    const char *path = strchr(request, '/');
    const long end = cpu_us() + (path == NULL ? 0 : atol(path + 1));
    while (cpu_us() < end)
      for (volatile int spin = 0; spin < 5000; spin++) {}
    if (send(connection, response, sizeof response - 1, MSG_NOSIGNAL) < 0) break;
    length = 0;
  }
  close(connection);
  return NULL;
}

int main(void) {
  const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8080)};
  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (const struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 4096) != 0) return 1;
  for (;;) {
    pthread_t thread;
    const int connection = accept(listener, NULL, NULL);
    if (connection < 0) continue;
    if (pthread_create(&thread, NULL, serve, (void *)(intptr_t)connection) == 0) pthread_detach(thread);
    else close(connection);
  }
}
