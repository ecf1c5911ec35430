/*
 * The rules for the processes that are left when a job's command has exited. mexecd, the init of a migratable job, the worker of a task
 * and mexec at home each find and kill those processes in their own way, and decide here.
 */
#ifndef PROVISION_LEFTOVERS_H
#define PROVISION_LEFTOVERS_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

/* The processes of a job get this time after the SIGTERM of --timeout, and after the exit of a command that a user has stopped. */
#define GRACE_PERIOD_MS 3000

/* Background work is in the session of the job's command. A daemon, such as gpg-agent, has its own. */
enum remaining { REMAINS_NOTHING, REMAINS_DAEMONS, REMAINS_BACKGROUND };

/* The numbers are part of the report of a job's init (mexec-init/job-init.h), and must not change. */
enum killed { KILLED_NOTHING = 0, KILLED_BACKGROUND = 1, KILLED_DAEMONS = 2, KILLED_AFTER_GRACE = 4 };

struct leftovers {
  bool is_detached;    /* background work has no time limit */
  bool is_output_open; /* a process may still write to the job's output */
  bool is_stopped;     /* the job has got a request to end */
  bool is_terminated;  /* one of these requests was SIGTERM or SIGKILL */
  int status;          /* the job's wait status, which starts as that of its command */
  enum remaining remaining;
  enum killed killed;
  int64_t since_ms; /* the start of the present wait */
};

/* Returns true for the signals with which a user ends a command. */
static inline bool is_request_to_end(int number) {
  return number == SIGHUP || number == SIGINT || number == SIGQUIT || number == SIGKILL || number == SIGTERM;
}

/* A paused process cannot act on such a request. SIGCONT must come first, because the kernel sends SIGHUP to a paused process group whose parent exits. */
static inline bool needs_running_processes(int number) { return is_request_to_end(number) && number != SIGKILL; }

/* Records the exit of the command. */
void leftovers_begin(struct leftovers *left, int status, int64_t now_ms);
/* Records a signal that was sent to the job, before or after the exit of its command. */
void leftovers_signalled(struct leftovers *left, int number, int64_t now_ms);
/* Returns true if the job is over. The caller must then kill what remains. */
bool leftovers_settle(struct leftovers *left, enum remaining remaining, int64_t now_ms);
/* Returns the time until the next call of leftovers_settle. */
int leftovers_pause_ms(const struct leftovers *left, int64_t now_ms);
/* Returns the line for the job's user, or NULL if nothing was killed. */
const char *leftovers_notice(enum killed killed);

#endif
