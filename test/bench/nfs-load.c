// NFS clients that each replay the requests of one real boot with libnfs, in one thread: the last step of the storm.
//
//   nfs-load SERVER FIRST-ADDRESS TRACE CLIENTS
//
// TRACE comes from nfs-trace.ts. Each client has its own connection, client ID and open files, and sends its next request when the
// previous one is answered. AT_ONCE clients run at a time, which keeps a server busy and limits its open files.
// The program fails unless every reply has the status and the number of bytes of the real one.
// It prints one JSON object.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>
// The headers of libnfs must be included in this order.
#include <nfsc/libnfs.h>

#include <nfsc/libnfs-raw.h>

#include <nfsc/libnfs-raw-nfs4.h>

// Linux renews its lease after two thirds of the lease time, which is 20 s on the head. A client that waits for a busy server needs more margin.
enum { RENEW_SECONDS = 7 };
enum { AT_ONCE = 100, ADDRESSES = 250, SILENCE_MS = 60000 };

struct request {
  uint32_t status, read_bytes, file;
  COMPOUND4args args;
};

struct client {
  struct rpc_context *rpc;
  int index, events;
  size_t next;
  clientid4 id;
  seqid4 seqid;
  stateid4 *states; // by the number of the file; zero while it is closed
  double renewed;
};

static struct request *trace;
static size_t trace_length, file_count;
static int running, epoll;
static uint64_t requests, bytes;
static struct in_addr source;

static double now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec + t.tv_nsec / 1e9;
}

static void fail(const struct client *c, const char *what) {
  if (c == NULL) fprintf(stderr, "nfs-load: %s\n", what);
  else fprintf(stderr, "nfs-load: client %d, request %zu: %s\n", c->index, c->next, what);
  exit(1);
}

// Replaces bind(2) for libnfs, which has no option for the source address. One address has fewer than 512 privileged ports.
int bind(int fd, __CONST_SOCKADDR_ARG address, socklen_t length) {
  struct sockaddr_in own = *address.__sockaddr_in__;
  own.sin_addr = source;
  (void)length;
  return syscall(SYS_bind, fd, &own, sizeof own);
}

static void send_one(struct client *c, nfs_argop4 *operations, u_int count, rpc_cb then) {
  COMPOUND4args args = {.argarray = {count, operations}};
  if (rpc_nfs4_compound_async(c->rpc, then, &args, c) != 0) fail(c, rpc_get_error(c->rpc));
}

static COMPOUND4res *reply_of(struct client *c, int status, void *data, uint32_t expected) {
  if (status != RPC_STATUS_SUCCESS) fail(c, status == RPC_STATUS_ERROR ? data : "no reply");
  COMPOUND4res *reply = data;
  if (reply->status == expected) return reply;
  char text[64];
  snprintf(text, sizeof text, "NFS status %d instead of %u", reply->status, expected);
  fail(c, text);
  return NULL;
}

static void advance(struct client *c);

static void on_success(struct rpc_context *rpc, int status, void *data, void *client) {
  reply_of(client, status, data, NFS4_OK);
  advance(client);
}

static void on_open_confirmed(struct rpc_context *rpc, int status, void *data, void *client) {
  struct client *c = client;
  nfs_resop4 *results = reply_of(c, status, data, NFS4_OK)->resarray.resarray_val;
  c->states[trace[c->next++].file] = results[2].nfs_resop4_u.opopen_confirm.OPEN_CONFIRM4res_u.resok4.open_stateid;
  advance(c);
}

// NFSv4.0 requires this once for each open owner. `open` follows the PUTFH of the file's directory.
static void confirm_open(struct client *c, const nfs_argop4 *open, stateid4 state) {
  nfs_argop4 operations[] = {
      open[-1],
      {OP_LOOKUP, {.oplookup = {open->nfs_argop4_u.opopen.claim.open_claim4_u.file}}},
      {OP_OPEN_CONFIRM, {.opopen_confirm = {state, c->seqid++}}},
  };
  send_one(c, operations, 3, on_open_confirmed);
}

static void on_reply(struct rpc_context *rpc, int status, void *data, void *client) {
  struct client *c = client;
  struct request *request = &trace[c->next];
  COMPOUND4res *reply = reply_of(c, status, data, request->status);
  uint32_t read_bytes = 0;
  requests++;
  for (u_int i = 0; reply->status == NFS4_OK && i < reply->resarray.resarray_len; i++) {
    nfs_resop4 *result = &reply->resarray.resarray_val[i];
    if (result->resop == OP_READ) read_bytes += result->nfs_resop4_u.opread.READ4res_u.resok4.data.data_len;
    if (result->resop == OP_CLOSE) c->states[request->file] = (stateid4){0};
    if (result->resop != OP_OPEN) continue;
    OPEN4resok *opened = &result->nfs_resop4_u.opopen.OPEN4res_u.resok4;
    c->states[request->file] = opened->stateid;
    if (opened->rflags & OPEN4_RESULT_CONFIRM)
      return confirm_open(c, &request->args.argarray.argarray_val[i], opened->stateid);
  }
  if (read_bytes != request->read_bytes) fail(c, "the reply has another number of bytes than the real one");
  bytes += read_bytes;
  c->next++;
  advance(c);
}

static void advance(struct client *c) {
  if (c->next == trace_length) {
    running--;
    return;
  }
  if (now() - c->renewed > RENEW_SECONDS) {
    c->renewed = now();
    return send_one(c, &(nfs_argop4){OP_RENEW, {.oprenew = {c->id}}}, 1, on_success);
  }
  // All clients share the request, which is safe because libnfs encodes it before it returns.
  struct request *request = &trace[c->next];
  nfs_argop4 *operations = request->args.argarray.argarray_val;
  for (nfs_argop4 *each = operations; each < operations + request->args.argarray.argarray_len; each++) {
    if (each->argop == OP_READ) each->nfs_argop4_u.opread.stateid = c->states[request->file];
    if (each->argop == OP_CLOSE) each->nfs_argop4_u.opclose = (CLOSE4args){c->seqid++, c->states[request->file]};
    if (each->argop == OP_OPEN) {
      each->nfs_argop4_u.opopen.seqid = c->seqid++;
      each->nfs_argop4_u.opopen.owner.clientid = c->id;
    }
    // These operations renew the lease themselves.
    if (each->argop == OP_READ || each->argop == OP_OPEN) c->renewed = now();
  }
  send_one(c, operations, request->args.argarray.argarray_len, on_reply);
}

static void on_client_id(struct rpc_context *rpc, int status, void *data, void *client) {
  struct client *c = client;
  nfs_resop4 *result = reply_of(c, status, data, NFS4_OK)->resarray.resarray_val;
  SETCLIENTID4resok *given = &result->nfs_resop4_u.opsetclientid.SETCLIENTID4res_u.resok4;
  c->id = given->clientid;
  c->renewed = now();
  nfs_argop4 confirm = {OP_SETCLIENTID_CONFIRM, {.opsetclientid_confirm = {.clientid = c->id}}};
  memcpy(confirm.nfs_argop4_u.opsetclientid_confirm.setclientid_confirm, given->setclientid_confirm, sizeof(verifier4));
  send_one(c, &confirm, 1, on_success);
}

static void on_connected(struct rpc_context *rpc, int status, void *data, void *client) {
  struct client *c = client;
  if (status != RPC_STATUS_SUCCESS) fail(c, "cannot connect");
  char name[64];
  u_int length = snprintf(name, sizeof name, "nfs-load %d %d", getpid(), c->index);
  SETCLIENTID4args args = {.client.id = {length, name}, .callback.cb_location = {"tcp", "0.0.0.0.0.0"}};
  send_one(c, &(nfs_argop4){OP_SETCLIENTID, {.opsetclientid = args}}, 1, on_client_id);
}

static void read_trace(const char *name) {
  FILE *file = fopen(name, "r");
  if (file == NULL) fail(NULL, "cannot open the trace");
  for (uint32_t header[4]; fread(header, sizeof header, 1, file) == 1;) {
    trace = realloc(trace, (trace_length + 1) * sizeof *trace);
    struct request *request = &trace[trace_length++];
    *request = (struct request){ntohl(header[0]), ntohl(header[1]), ntohl(header[2])};
    if (request->file >= file_count) file_count = request->file + 1;
    // The decoded request points into this buffer, so it is never freed.
    uint32_t length = ntohl(header[3]);
    char *encoded = malloc(length);
    ZDR zdr;
    zdrmem_create(&zdr, encoded, length, ZDR_DECODE);
    if (fread(encoded, length, 1, file) != 1 || !zdr_COMPOUND4args(&zdr, &request->args)) fail(NULL, "the trace is invalid");
  }
  if (trace_length == 0) fail(NULL, "the trace is empty");
  fclose(file);
}

// Lets libnfs handle the events, and sends its next request at once instead of waiting for another round of epoll.
static void service(struct client *c, int events) {
  if (rpc_service(c->rpc, events) < 0) fail(c, rpc_get_error(c->rpc));
  if ((rpc_which_events(c->rpc) & POLLOUT) && rpc_service(c->rpc, POLLOUT) < 0) fail(c, rpc_get_error(c->rpc));
  int wanted = rpc_which_events(c->rpc);
  if (wanted == c->events) return;
  c->events = wanted;
  epoll_ctl(epoll, EPOLL_CTL_MOD, rpc_get_fd(c->rpc), &(struct epoll_event){wanted, {.ptr = c}});
}

static void start_client(struct client *c, int index, const char *server, const char *first_address) {
  *c = (struct client){rpc_init_context(), index, POLLOUT, .states = calloc(file_count, sizeof(stateid4))};
  source.s_addr = htonl(ntohl(inet_addr(first_address)) + index % ADDRESSES);
  if (rpc_connect_async(c->rpc, server, 2049, on_connected, c) != 0) fail(c, rpc_get_error(c->rpc));
  epoll_ctl(epoll, EPOLL_CTL_ADD, rpc_get_fd(c->rpc), &(struct epoll_event){c->events, {.ptr = c}});
}

int main(int argc, char **argv) {
  if (argc != 5) {
    fprintf(stderr, "usage: nfs-load SERVER FIRST-ADDRESS TRACE CLIENTS\n");
    return 2;
  }
  read_trace(argv[3]);
  int count = atoi(argv[4]), started = 0;
  epoll = epoll_create1(0);
  struct client *clients = calloc(count, sizeof *clients);
  double start = now();
  while (running > 0 || started < count) {
    for (; running < AT_ONCE && started < count; started++, running++) start_client(&clients[started], started, argv[1], argv[2]);
    struct epoll_event events[256];
    int ready = epoll_wait(epoll, events, 256, SILENCE_MS);
    if (ready == 0) fail(NULL, "the server has stopped answering");
    for (int i = 0; i < ready; i++) service(events[i].data.ptr, events[i].events);
  }
  printf("{\"seconds\":%.3f,\"loadCpuSeconds\":%.3f,\"requests\":%llu,\"bytes\":%llu}\n", now() - start,
         (double)clock() / CLOCKS_PER_SEC, (unsigned long long)requests, (unsigned long long)bytes);
  return 0;
}
