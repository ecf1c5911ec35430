#define _GNU_SOURCE
#include "connections.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "control.h"
#include "file-sync.h"
#include "process.h"

#ifndef SO_PEERGROUPS
#define SO_PEERGROUPS 59
#endif

#define BUCKETS 4096u
/* A client that leaves this much output unread is considered stuck and is disconnected. */
#define CONNECTION_BEHIND_BYTES (64u << 20)
/* Stops a non-root user from using up all descriptors. The limit is high because one mpmake needs up to 2,049 connections. */
#define CONNECTIONS_OF_ONE_USER 4096
/* Maximum bytes of partly received frames per user, so that one user cannot exhaust mexecd's memory. */
#define UNFINISHED_OF_ONE_USER (128u << 20)

/* Resource counts for a user who has open connections. */
struct user {
  uint32_t uid;
  unsigned connections;
  size_t unfinished; /* buffered bytes of partly received frames */
  struct user *next;
};

struct connection {
  uint32_t id;
  struct user *user;
  struct endpoint socket;
  struct buffer in, out;
  size_t unfinished;   /* bytes of `in` that are included in user->unfinished */
  uint32_t unreported; /* bytes written but not yet reported to the agent */
  uint64_t written;    /* bytes sent to the client that it has not yet acknowledged with a GRANT frame */
  char *directory;     /* the working directory of the client's job */
  struct sync_wait flush, refresh;
  struct buffer held;  /* frames from the agent that wait for the refresh */
  bool flushed, warned, must_flush;
  bool hanging_up, dirty, gone;
  struct connection *next, *next_dirty;
};

static struct endpoint listener = {.place = PLACE_LISTENER, .file = -1};
static struct connection *connections[BUCKETS], *dirty;
static struct user *users;
static int spare;
static uint32_t last_connection;

bool connections_listen(const char *path) {
  /* Any user may connect, because the kernel reports each client's identity. */
  listener.file = listen_at(path, 0666);
  if (listener.file < 0) return false;
  spare = open("/dev/null", O_RDONLY | O_CLOEXEC);
  watch(&listener, EPOLLIN);
  return spare >= 0;
}

static struct connection *connection_of(uint32_t id) {
  struct connection *connection = connections[id % BUCKETS];
  while (connection != NULL && connection->id != id) connection = connection->next;
  return connection;
}

static void mark_dirty(struct connection *connection) {
  if (connection->dirty) return;
  connection->dirty = true;
  connection->next_dirty = dirty;
  dirty = connection;
}

/* Closes the socket and notifies the agent. connections_flush frees the memory after this event loop iteration. */
static void drop_connection(struct connection *connection) {
  if (connection->gone) return;
  connection->gone = true;
  close_endpoint(&connection->socket);
  sync_cancel(&connection->flush);
  sync_cancel(&connection->refresh);
  tell(FRAME_DISCONNECT, connection->id, NULL, 0);
  mark_dirty(connection);
}

void connections_end(void) {
  close_endpoint(&listener);
  close(spare);
  for (unsigned i = 0; i < BUCKETS; i++)
    for (struct connection *connection = connections[i]; connection != NULL; connection = connection->next) drop_connection(connection);
}

/* Counts a new connection for the user. Returns NULL if the user has reached the limit. */
static struct user *count_in(uint32_t uid) {
  struct user *user = users;
  while (user != NULL && user->uid != uid) user = user->next;
  if (user == NULL) {
    user = must(calloc(1, sizeof *user));
    user->uid = uid;
    user->next = users;
    users = user;
  }
  if (uid != 0 && user->connections == CONNECTIONS_OF_ONE_USER) return NULL;
  user->connections++;
  return user;
}

static void count_out(struct user *user) {
  if (--user->connections > 0) return;
  struct user **place = &users;
  while (*place != user) place = &(*place)->next;
  *place = user->next;
  free(user);
}

static void free_connection(struct connection *connection) {
  struct connection **place = &connections[connection->id % BUCKETS];
  while (*place != connection) place = &(*place)->next;
  *place = connection->next;
  connection->user->unfinished -= connection->unfinished;
  count_out(connection->user);
  free(connection->directory);
  free(connection->held.data);
  free(connection->in.data);
  free(connection->out.data);
  free(connection);
}

static void flush_connection(struct connection *connection) {
  while (connection->out.length > 0) {
    const ssize_t wrote = send(connection->socket.file, buffer_bytes(&connection->out), connection->out.length, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (wrote < 0 && errno == EINTR) continue;
    if (wrote < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) break;
    if (wrote < 0) {
      drop_connection(connection);
      return;
    }
    buffer_take(&connection->out, (size_t)wrote);
    connection->unreported += (uint32_t)wrote;
    connection->written += (uint64_t)wrote;
  }
  if (connection->unreported >= CHUNK) {
    tell32(FRAME_WRITTEN, connection->id, connection->unreported);
    connection->unreported = 0;
  }
  if (connection->out.length == 0 && connection->hanging_up) drop_connection(connection);
  else if (connection->out.length > CONNECTION_BEHIND_BYTES) drop_connection(connection);
  else watch(&connection->socket, EPOLLIN | (connection->out.length > 0 ? EPOLLOUT : 0u));
}

void connections_flush(void) {
  while (dirty != NULL) {
    struct connection *connection = dirty;
    dirty = connection->next_dirty;
    connection->dirty = false;
    if (!connection->gone) flush_connection(connection);
    if (!connection->gone || connection->dirty) continue;
    free_connection(connection);
  }
}

static void refuse(int file, const char *why) {
  struct buffer words = {0};
  add_frame(&words, FRAME_ERROR, why, strlen(why));
  /* One send is enough, because the message fits into the empty socket buffer. */
  send(file, buffer_bytes(&words), words.length, MSG_DONTWAIT | MSG_NOSIGNAL);
  free(words.data);
  close(file);
}

/* Rejects a connection when mexecd has no free descriptor. It closes a spare descriptor so that it can accept the connection. Leaving
 * the connection pending would wake epoll again and again. */
static void refuse_next(void) {
  close(spare);
  const int file = accept4(listener.file, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (file >= 0) refuse(file, "the local agent cannot accept more connections");
  spare = open("/dev/null", O_RDONLY | O_CLOEXEC);
}

void connection_accept(void) {
  static uint32_t groups[GROUPS_MOST];
  const int file = accept4(listener.file, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (file < 0 && (errno == EMFILE || errno == ENFILE)) refuse_next();
  if (file < 0) return;
  struct ucred peer;
  socklen_t length = sizeof peer, groups_length = sizeof groups;
  if (getsockopt(file, SOL_SOCKET, SO_PEERCRED, &peer, &length) != 0 ||
      getsockopt(file, SOL_SOCKET, SO_PEERGROUPS, groups, &groups_length) != 0) {
    close(file);
    return;
  }
  struct user *user = count_in(peer.uid);
  if (user == NULL) {
    char reason[100];
    snprintf(reason, sizeof reason, "you have too many open connections to the local agent; the limit is %d",
             CONNECTIONS_OF_ONE_USER);
    refuse(file, reason);
    return;
  }
  struct connection *connection = must(calloc(1, sizeof *connection));
  last_connection = (last_connection + 1) & ~CONNECTION_BIT;
  connection->id = last_connection | CONNECTION_BIT;
  connection->user = user;
  connection->socket = (struct endpoint){.place = PLACE_CONNECTION, .file = file, .owner = connection};
  connection->next = connections[connection->id % BUCKETS];
  connections[connection->id % BUCKETS] = connection;
  struct buffer words = {0};
  const uint32_t count = groups_length / sizeof *groups;
  buffer_add32(&words, (uint32_t)peer.pid);
  buffer_add32(&words, peer.uid);
  buffer_add32(&words, peer.gid);
  buffer_add32(&words, count);
  for (uint32_t i = 0; i < count; i++) buffer_add32(&words, groups[i]);
  tell(FRAME_CONNECT, connection->id, buffer_bytes(&words), words.length);
  free(words.data);
  watch(&connection->socket, EPOLLIN);
}

static bool is_client_frame(uint8_t type, uint32_t length) {
  return type >= FRAME_REQUEST && type <= FRAME_CLOSED && length <= (type == FRAME_PROCESS ? FRAME_LIMIT : WINDOW_BYTES);
}

/* Checks a client's flow control frame (GRANT). Returns false if it acknowledges more output than the client was sent. Such a client
 * could fill mexecd's memory with unread output. */
static bool count_grant(struct connection *connection, const uint8_t *frame) {
  if (frame[4] != FRAME_GRANT || read32(frame) != 5) return true;
  const uint32_t granted = read32(frame + HEADER_BYTES + 1);
  if (granted > connection->written) return false;
  connection->written -= granted;
  return true;
}

static bool has_too_much(struct connection *connection) {
  struct user *user = connection->user;
  user->unfinished += connection->in.length - connection->unfinished;
  connection->unfinished = connection->in.length;
  return user->uid != 0 && user->unfinished > UNFINISHED_OF_ONE_USER;
}

/* Passes the problems of a flush or a refresh to the client. With `must_flush`, data that could not be written fails the request. */
static void pass_result(struct connection *connection, const struct sync_result *result, bool must_flush) {
  char text[512];
  if (result->warning != NULL && !connection->warned) {
    connection->warned = true;
    snprintf(text, sizeof text, "mexec: %.480s\n", result->warning);
    add_frame(&connection->out, FRAME_NOTE, text, strlen(text));
  }
  if (result->failure != NULL && must_flush) {
    snprintf(text, sizeof text, "a file that you have open is incomplete, because %s", result->failure);
    add_frame(&connection->out, FRAME_ERROR, text, strlen(text));
    connection->hanging_up = true;
  }
  mark_dirty(connection);
}

static void forward_input(struct connection *connection);

static void files_flushed(void *owner, const struct sync_result *result) {
  pass_result(owner, result, true);
  forward_input(owner);
}

/* Starts the flush that must precede a job. Returns true if the PROCESS frame has to wait for it. */
static bool flush_files(struct connection *connection, uint8_t *payload, size_t length) {
  struct process process;
  connection->flushed = true;
  if (process_decode(&process, payload, length)) {
    connection->directory = must(strdup(process.directory));
    process_free(&process);
  }
  connection->flush =
      (struct sync_wait){.done = files_flushed, .owner = connection, .directory = connection->directory, .uid = connection->user->uid};
  return sync_begin(&connection->flush, SYNC_FLUSH);
}

static void forward_input(struct connection *connection) {
  while (connection->in.length >= HEADER_BYTES && !connection->flush.waiting && !connection->hanging_up) {
    uint8_t *bytes = buffer_bytes(&connection->in);
    const uint32_t length = read32(bytes);
    if (!is_client_frame(bytes[4], length)) {
      drop_connection(connection);
      return;
    }
    if (connection->in.length < HEADER_BYTES + length) break;
    if (!count_grant(connection, bytes)) {
      drop_connection(connection);
      return;
    }
    if (bytes[4] == FRAME_PROCESS && !connection->flushed && flush_files(connection, bytes + HEADER_BYTES, length)) break;
    /* A user who interrupts the command must not wait for a silent server. */
    if (bytes[4] == FRAME_SIGNAL && length == 1 && is_request_to_end(bytes[HEADER_BYTES])) connection->refresh.directory = NULL;
    tell((enum frame)bytes[4], connection->id, bytes + HEADER_BYTES, length);
    buffer_take(&connection->in, HEADER_BYTES + length);
  }
  if (has_too_much(connection)) drop_connection(connection);
}

static void read_connection(struct connection *connection) {
  buffer_reserve(&connection->in, CHUNK);
  const ssize_t got = read(connection->socket.file, buffer_bytes(&connection->in) + connection->in.length, CHUNK);
  if (got < 0 && (errno == EINTR || errno == EAGAIN)) return;
  if (got <= 0) {
    drop_connection(connection);
    return;
  }
  connection->in.length += (size_t)got;
  forward_input(connection);
}

void connection_serve(struct endpoint *endpoint, uint32_t events) {
  struct connection *connection = endpoint->owner;
  if (events & (EPOLLIN | EPOLLHUP | EPOLLERR)) read_connection(connection);
  if (events & EPOLLOUT) mark_dirty(connection);
}

static void take_agent_frame(struct connection *connection, enum frame type, const uint8_t *payload, size_t length);

static void files_refreshed(void *owner, const struct sync_result *result) {
  struct connection *connection = owner;
  struct buffer held = connection->held;
  connection->held = (struct buffer){0};
  pass_result(connection, result, connection->must_flush);
  while (held.length > 0) {
    const uint8_t *bytes = buffer_bytes(&held);
    const uint32_t length = read32(bytes);
    take_agent_frame(connection, (enum frame)bytes[4], bytes + HEADER_BYTES, length);
    buffer_take(&held, HEADER_BYTES + length);
  }
  free(held.data);
}

static void take_agent_frame(struct connection *connection, enum frame type, const uint8_t *payload, size_t length) {
  if (connection->hanging_up) return;
  if (connection->refresh.waiting) add_frame(&connection->held, type, payload, length);
  else if (type == FRAME_REFRESH) {
    connection->must_flush = length == 1 && payload[0] == 1;
    connection->refresh =
        (struct sync_wait){.done = files_refreshed, .owner = connection, .directory = connection->directory, .uid = connection->user->uid};
    sync_begin(&connection->refresh, SYNC_REFRESH);
  } else if (type == FRAME_HANG_UP) connection->hanging_up = true;
  else add_frame(&connection->out, type, payload, length);
  mark_dirty(connection);
}

void connection_take_frame(enum frame type, uint32_t id, const uint8_t *payload, size_t length) {
  struct connection *connection = connection_of(id);
  if (connection != NULL && !connection->gone) take_agent_frame(connection, type, payload, length);
}
