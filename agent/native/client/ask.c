/* Connects to the agent, builds JSON requests and prints the responses to simple queries. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "client.h"

const char *agent_socket(void) {
  /* Tests and labs set this variable to use another agent. That is safe, because it gives the user no additional rights. */
  const char *path = getenv("PROVISION_AGENT_SOCKET");
  return path == NULL || path[0] == '\0' ? USUAL_AGENT_SOCKET : path;
}

int connect_agent(void) {
  const char *path = agent_socket();
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  if (strlen(path) >= sizeof address.sun_path) {
    errno = ENAMETOOLONG;
    return -1;
  }
  strcpy(address.sun_path, path);
  int file = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (file >= 0 && file <= STDERR_FILENO) {
    /* Move the socket above descriptor 2. If it replaced a closed stdout or stderr, the output would go to the agent. */
    const int low = file;
    file = fcntl(low, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    close(low);
  }
  if (file < 0) return -1;
  if (connect(file, (struct sockaddr *)&address, sizeof address) == 0) return file;
  const int error = errno;
  close(file);
  errno = error;
  return -1;
}

static void json_begin(struct buffer *buffer, const char *key) {
  buffer_add(buffer, buffer->length == 0 ? "{\"" : ",\"", 2);
  buffer_add(buffer, key, strlen(key));
  buffer_add(buffer, "\":", 2);
}

/* Returns the length of the UTF-8 character at `text`, or 0 if it is invalid (RFC 3629). */
static size_t utf8_length(const uint8_t *text) {
  const uint8_t first = text[0];
  const size_t length = first < 0x80 ? 1 : first >= 0xc2 && first < 0xe0 ? 2 : first >= 0xe0 && first < 0xf0 ? 3 : first >= 0xf0 && first < 0xf5 ? 4 : 0;
  for (size_t i = 1; i < length; i++)
    if ((text[i] & 0xc0) != 0x80) return 0;
  if ((first == 0xe0 && text[1] < 0xa0) || (first == 0xed && text[1] > 0x9f)) return 0;
  if ((first == 0xf0 && text[1] < 0x90) || (first == 0xf4 && text[1] > 0x8f)) return 0;
  return length;
}

void json_string(struct buffer *buffer, const char *text) {
  buffer_add8(buffer, '"');
  for (const uint8_t *at = (const uint8_t *)text; *at != 0;) {
    const size_t length = utf8_length(at);
    char escaped[8];
    if (length == 0) buffer_add(buffer, "\xef\xbf\xbd", 3);
    else if (*at < 0x20 || *at == '"' || *at == '\\') buffer_add(buffer, escaped, (size_t)snprintf(escaped, sizeof escaped, "\\u%04x", *at));
    else buffer_add(buffer, at, length);
    at += length == 0 ? 1 : length;
  }
  buffer_add8(buffer, '"');
}

void json_text(struct buffer *buffer, const char *key, const char *text) {
  json_begin(buffer, key);
  json_string(buffer, text);
}

void json_number(struct buffer *buffer, const char *key, uint64_t number) {
  char digits[24];
  json_begin(buffer, key);
  buffer_add(buffer, digits, (size_t)snprintf(digits, sizeof digits, "%llu", (unsigned long long)number));
}

void json_flag(struct buffer *buffer, const char *key, bool flag) {
  if (!flag) return;
  json_begin(buffer, key);
  buffer_add(buffer, "true", 4);
}

void json_table_width(struct buffer *buffer, int output) {
  struct winsize size;
  if (!isatty(STDOUT_FILENO) || ioctl(output, TIOCGWINSZ, &size) != 0) return;
  /* A serial console reports a width of 0. */
  json_number(buffer, "tableWidth", size.ws_col > 0 ? size.ws_col : 80);
}

_Noreturn void usage_fault(const char *program, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  fprintf(stderr, "%s: ", program);
  vfprintf(stderr, format, arguments);
  fprintf(stderr, "\ntry: %s --help\n", program);
  va_end(arguments);
  exit(STATUS_USAGE);
}

/* Writes all bytes. It waits on EAGAIN, because an earlier program may have left the terminal in non-blocking mode. */
static bool write_all(int file, const void *bytes, size_t length) {
  const uint8_t *at = bytes;
  while (length > 0) {
    const ssize_t wrote = write(file, at, length);
    if (wrote < 0 && errno == EAGAIN) {
      struct pollfd room = {.fd = file, .events = POLLOUT};
      poll(&room, 1, -1);
    }
    if (wrote < 0 && (errno == EINTR || errno == EAGAIN)) continue;
    if (wrote < 0) return false;
    at += wrote;
    length -= (size_t)wrote;
  }
  return true;
}

static bool read_all(int file, void *bytes, size_t length) {
  uint8_t *at = bytes;
  while (length > 0) {
    const ssize_t got = read(file, at, length);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return false;
    at += got;
    length -= (size_t)got;
  }
  return true;
}

/* Prints the response until it is complete. Returns the exit status, or -1 if the connection ends before that. The agent may send a
 * request with which another agent can continue. Its frame is stored in `again`. */
static int print_answer(int file, struct buffer *again) {
  for (;;) {
    uint8_t header[HEADER_BYTES];
    if (!read_all(file, header, sizeof header)) break;
    const size_t length = read32(header);
    uint8_t *payload = must(malloc(length + 1));
    if (!read_all(file, payload, length)) break;
    payload[length] = '\0';
    if (header[4] == FRAME_TEXT && !write_all(STDOUT_FILENO, payload, length)) return errno == EPIPE ? 0 : STATUS_FAILED;
    if (header[4] == FRAME_NOTE) write_all(STDERR_FILENO, payload, length);
    if (header[4] == FRAME_REQUEST) {
      buffer_take(again, again->length);
      add_frame(again, FRAME_REQUEST, payload, length);
    }
    if (header[4] == FRAME_DONE) return length > 0 ? payload[0] : 0;
    if (header[4] == FRAME_ERROR) {
      fprintf(stderr, "%s\n", (char *)payload);
      return STATUS_FAILED;
    }
    free(payload);
  }
  return -1;
}

static int exchange(int file, const struct buffer *out, struct buffer *again) {
  /* A write error is ignored here: print_answer then reports the agent's error message or the closed connection. */
  for (size_t at = 0; at < out->length;) {
    const ssize_t sent = send(file, buffer_bytes(out) + at, out->length - at, MSG_NOSIGNAL);
    if (sent < 0 && errno != EINTR) break;
    if (sent > 0) at += (size_t)sent;
  }
  const int status = print_answer(file, again);
  close(file);
  return status;
}

/* Waits up to ten minutes for a restarted agent. Returns the socket, or -1. */
static int reconnect_agent(void) {
  int file = -1;
  for (int tries = 0; file < 0 && tries < 10 * 60 * 4; tries++) {
    poll(NULL, 0, 250);
    file = connect_agent();
  }
  return file;
}

int ask_agent(const struct buffer *request) {
  struct buffer out = {0}, again = {0};
  int file = connect_agent();
  if (file < 0) {
    fprintf(stderr, "no agent is running on this machine: %s\ntry: systemctl status provision-agent (on a node), provision status (on the head)\n", strerror(errno));
    return STATUS_FAILED;
  }
  add_frame(&out, FRAME_REQUEST, buffer_bytes(request), request->length);
  int status = exchange(file, &out, &again);
  while (status < 0 && again.length > 0 && (file = reconnect_agent()) >= 0) status = exchange(file, &again, &again);
  free(out.data);
  free(again.data);
  if (status < 0) fputs("the local agent closed the connection before responding\n", stderr);
  return status < 0 ? STATUS_FAILED : status;
}
