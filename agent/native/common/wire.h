/*
 * The protocol between mexec, the agent and mexecd. agent/cluster/local/frames.ts defines the same frames for the agent.
 *
 * A frame on the local socket is: u32 payload length, u8 type, payload. Between mexecd and the agent, a u32 stream ID follows the type.
 * It identifies a connection on the local socket (bit 31 set) or a job. All integers are little-endian.
 */
#ifndef PROVISION_WIRE_H
#define PROVISION_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum frame {
  /* From the client to the agent. The agent forwards every frame except FRAME_REQUEST to the job. */
  FRAME_REQUEST = 1,  /* JSON. From the agent, it is the request to send if the connection ends before the response. */
  FRAME_PROCESS = 2,  /* struct process, below */
  FRAME_STDIN = 3,    /* bytes */
  FRAME_STDIN_END = 4,
  FRAME_SIGNAL = 5,   /* u8 signal, for all processes of the job */
  FRAME_WINDOW = 6,   /* u16 rows, columns, x pixels, y pixels */
  FRAME_GRANT = 7,    /* u8 stream (1 or 2), u32 bytes: flow control; allows the job to send that many more bytes of output */
  FRAME_CLOSED = 8,   /* u8 stream: the reader of this output has closed it */

  /* From the agent to the client. FRAME_STDOUT to FRAME_EXIT are forwarded from the job. */
  FRAME_HOME = 16,         /* the client must run the job locally: reason, NUL, job ID, NUL, how the nodes' locales differ if they do */
  FRAME_STARTED = 17,      /* job ID, NUL, node name, NUL; then "peek" if the node obeys PROCESS_STDIN_PEEKED */
  FRAME_STDOUT = 18,
  FRAME_STDERR = 19,
  FRAME_STDIN_GRANT = 20,  /* u32 additional bytes of stdin that the client may send */
  FRAME_STDIN_CLOSED = 21, /* the job has closed its standard input */
  FRAME_EXIT = 22,         /* u8 0 exited or 1 signalled, u8 status or signal, u64 stdin bytes read, u64 CPU µs, u64 peak RSS in KiB */
  FRAME_ERROR = 23,        /* text: why the request failed */
  FRAME_LOST = 24,         /* node name, NUL, message: the node or the connection to it failed */
  FRAME_TEXT = 25,         /* response to a query, for standard output */
  FRAME_NOTE = 26,         /* message for standard error */
  FRAME_DONE = 27,         /* u8 exit status of a query */
  FRAME_MOVED = 28,        /* text: the node on which a migratable job now runs */
  FRAME_JOB = 29,          /* text: the ID of a build or list */
  FRAME_WAITING = 30,      /* a detached job has been accepted, and waits for a node */
  FRAME_WARNING = 31,      /* text: a warning about the job's node */
  FRAME_TIMED_OUT = 32,    /* precedes the EXIT of a task that has exceeded its time limit */

  /* Agent to mexecd. */
  FRAME_SPAWN = 128,      /* u32 uid, u32 gid, u32 n, n × u32 groups, then PROCESS */
  FRAME_KILL = 129,       /* kill all processes of the job immediately */
  FRAME_HANG_UP = 130,    /* close the connection after sending its queued output */
  FRAME_ASK_USAGE = 131,
  FRAME_SPAWN_MIGRATABLE = 132, /* u32 the command's process ID, then the payload of SPAWN; mexecd replies with LOCATED and RUNNING */
  FRAME_RESTORE = 133,    /* u32 uid, u32 gid, u32 n, n NUL-terminated CRIU arguments, snapshot; answered by LOCATED and RESTORED */
  FRAME_HOLD = 134,       /* pause the streams of a frozen job; mexecd replies with SNAPSHOT */
  FRAME_RESUME = 135,     /* undo HOLD, or let a restored job run; in the second case mexecd replies with RUNNING */
  FRAME_REFRESH = 136,    /* refresh the shared directories before the connection's next frame; u8 1: a failed flush is an error */
  FRAME_FORGET = 137,     /* the end of a detached job is recorded, so mexecd need not keep it for the next agent */
  FRAME_LIMIT_TIME = 138, /* u64 ms from now after which mexecd stops the job */

  /* mexecd to agent. */
  FRAME_CONNECT = 160,    /* the client's credentials from the kernel: u32 pid, u32 uid, u32 gid, u32 n, n × u32 groups */
  FRAME_DISCONNECT = 161,
  FRAME_WRITTEN = 162,    /* u32 bytes that mexecd has written to the connection since the last report */
  FRAME_READY = 163,      /* text: directory of the jobs' control groups. The stream is the last job of the previous agent */
  FRAME_USAGE = 164,      /* u64 CPU time in µs, u64 bytes of memory */
  FRAME_LOCATED = 165,    /* 4 × u64 inodes of the pipes for stdin, stdout, stderr and status, text: directory of the control group */
  FRAME_RUNNING = 166,    /* u32 PID of a migratable job's init. For another detached job: its start is over, or it has survived */
  FRAME_SNAPSHOT = 167,   /* state of the job's streams (migratable-streams.c); empty if HOLD failed */
  FRAME_RESTORED = 168,   /* CRIU has restored the job and waits for RESUME */
  FRAME_TIMES = 169,      /* precedes EXIT: u8 timed out, u64 start (0 for a job that has moved here), u64 end, in ms of CLOCK_MONOTONIC;
                           * then the reason for the job's record, which may be empty */
};

#define CONNECTION_BIT 0x80000000u
#define HEADER_BYTES 5u
#define MUX_HEADER_BYTES 9u
/* Arguments and environment can be 6 MiB together (execve(2)). */
#define FRAME_LIMIT (8u << 20)
#define CHUNK 65536u
/* Flow control window: the bytes that may be in transit on each of stdin, stdout and stderr until the receiver grants more. */
#define WINDOW_BYTES (1u << 20)

/*
 * PROCESS: u8 version, u8 flags, u16 0, u32 umask, i32 nice, u64 ignored signals, u64 blocked signals (bit n-1 for signal n),
 * u32 n, n × (u32 resource, u64 soft, u64 hard); with a terminal: u16 rows, columns, x, y, u32 iflag, oflag, cflag, lflag, u32 n,
 * n × u8 cc; u32 argc, u32 envc; then NUL-terminated strings: directory, output file of a detached job, arguments, environment.
 */
enum process_flag {
  PROCESS_TTY = 1,
  PROCESS_STDIN_NULL = 2,
  PROCESS_STDOUT_NULL = 4,
  PROCESS_STDERR_NULL = 8,
  PROCESS_STDERR_TO_STDOUT = 16,
  PROCESS_DETACHED = 32,
  PROCESS_STDIN_PEEKED = 64, /* mexecd must report with a STDIN_GRANT of 0 when the job has read the first STDIN frame */
  PROCESS_TASK = 128,        /* the job is a task of a list; the mexecd of some releases judges the background processes of only such jobs */
};
#define PROCESS_VERSION 1
/* With PROCESS_STDIN_PEEKED, the first STDIN frame is at most this long, so that it fits in a pipe of one page. */
#define PEEK_BYTES 4096u

struct buffer {
  uint8_t *data;
  size_t start, length, capacity;
};

void buffer_reserve(struct buffer *buffer, size_t more);
void buffer_add(struct buffer *buffer, const void *bytes, size_t length);
void buffer_add8(struct buffer *buffer, uint8_t value);
void buffer_add16(struct buffer *buffer, uint16_t value);
void buffer_add32(struct buffer *buffer, uint32_t value);
void buffer_add64(struct buffer *buffer, uint64_t value);
/* Removes `length` bytes from the front. */
void buffer_take(struct buffer *buffer, size_t length);
static inline uint8_t *buffer_bytes(const struct buffer *buffer) { return buffer->data + buffer->start; }

void add_frame(struct buffer *buffer, enum frame type, const void *payload, size_t length);
void add_mux_frame(struct buffer *buffer, enum frame type, uint32_t stream, const void *payload, size_t length);

uint16_t read16(const uint8_t *bytes);
uint32_t read32(const uint8_t *bytes);
uint64_t read64(const uint8_t *bytes);

void *must(void *memory);

/* mexecd: see daemon.c. */
int daemon_main(int argc, char **argv);

#endif
