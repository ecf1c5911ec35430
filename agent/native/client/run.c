/* The client side of a remote command: exchanges stdin, stdout and stderr with the job's node, as frames that the agents forward. If the
 * agent selects this machine instead, mexec runs the command itself. */
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent-absence.h"
#include "architecture.h"
#include "detach.h"
#include "own-job.h"
#include "run.h"
#include "signals.h"
#include "terminal.h"

/* While mexec is in the background, it checks at this interval whether it has returned to the foreground. */
#define OWNERSHIP_MS 200

static void send_signal(struct run *run, int number) {
  const uint8_t byte = (uint8_t)number;
  if (run->started) add_frame(&run->to_agent, FRAME_SIGNAL, &byte, 1);
}

static void send_window(struct run *run) {
  struct buffer words = {0};
  if (!run->attached_tty || !run->started) return;
  terminal_add_window(&words);
  add_frame(&run->to_agent, FRAME_WINDOW, buffer_bytes(&words), words.length);
  free(words.data);
}

static void stop_ourselves(struct run *run) {
  const bool was_raw = terminal_is_raw();
  send_signal(run, SIGTSTP);
  run_flush(run);
  terminal_restore();
  raise(SIGSTOP);
  if (was_raw && terminal_is_ours()) terminal_make_raw();
}

static void take_signals(struct run *run) {
  for (int number; (number = signals_next()) != 0;) {
    if (number == SIGTSTP) stop_ourselves(run);
    else if (number == SIGWINCH) send_window(run);
    else if (!run->started && number != SIGCONT) {
      terminal_restore();
      if (run->options->detach && detach_has_returned()) own_job_end((struct job_end){.status = W_EXITCODE(0, number), .not_started = true, .reason = "its mexec was killed"});
      signal(number, SIG_DFL);
      raise(number);
    } else {
      if (number == SIGCONT) send_window(run);
      if (number == SIGINT || number == SIGQUIT || number == SIGTERM) run->interrupted_by = number;
      send_signal(run, number);
    }
  }
}

/* Switches the terminal to raw mode and sends its size again, because mexec gets no SIGWINCH while it is in the background. */
static void come_to_foreground(struct run *run) {
  terminal_make_raw();
  if (terminal_is_raw()) send_window(run);
}

static void pump_once(struct run *run) {
  const bool reads = run_wants_input(run);
  const bool mine = reads && (!run->input_is_terminal || terminal_is_ours());
  if (mine && run->input_is_terminal && run->attached_tty && !terminal_is_raw()) come_to_foreground(run);
  struct pollfd files[4] = {
      {.fd = run->socket, .events = (short)(POLLIN | (run->to_agent.length > 0 ? POLLOUT : 0))},
      {.fd = mine ? STDIN_FILENO : -1, .events = POLLIN},
      {.fd = run->out[0].pending.length > 0 ? run->out[0].file : -1, .events = POLLOUT},
      {.fd = run->out[1].pending.length > 0 ? run->out[1].file : -1, .events = POLLOUT},
  };
  const int ready = signals_poll(files, 4, reads && !mine ? OWNERSHIP_MS : -1);
  take_signals(run);
  if (ready <= 0) return;
  if (files[1].revents != 0) run_read_input(run);
  for (int i = 0; i < 2; i++)
    if (files[i + 2].revents != 0) run_write_output(run, i);
  const bool had_started = run->started;
  if (files[0].revents & (POLLIN | POLLHUP | POLLERR)) run_read_agent(run);
  /* Send the terminal size once the job has started, because it may have changed since the request. */
  if (!had_started) send_window(run);
  run_flush(run);
}

/* Writes all received output, however slow the reader is. */
static void drain_outputs(struct run *run) {
  for (int i = 0; i < 2; i++) {
    while (!run->out[i].closed && run->out[i].pending.length > 0) {
      struct pollfd file = {.fd = run->out[i].file, .events = POLLOUT};
      if (signals_poll(&file, 1, -1) > 0) run_write_output(run, i);
      /* The command has already exited, so a signal now applies to mexec itself. */
      signals_suffer();
    }
  }
}

static bool begin(struct run *run, uint64_t ignored, uint64_t blocked) {
  struct buffer request = {0}, process = {0};
  /* Clear the previous attempt's failure before connecting. If connecting fails, the command runs locally and must not count as lost. */
  run->loss->lost = run->loss->declined = false;
  run->loss->node[0] = run->job[0] = '\0';
  run->socket = connect_agent();
  if (run->socket < 0) return false;
  run->outcome = OUTCOME_NONE;
  run->started = false;
  run->input_credit = WINDOW_BYTES;
  run->from_agent.length = run->to_agent.length = 0;
  run_add_request(run, &request);
  add_frame(&run->to_agent, FRAME_REQUEST, buffer_bytes(&request), request.length);
  run_add_process(run, &process, ignored, blocked);
  add_frame(&run->to_agent, FRAME_PROCESS, buffer_bytes(&process), process.length);
  free(request.data);
  free(process.data);
  run_flush(run);
  return true;
}

/* Returns true if the command should be retried, and rewinds standard input for the retry. */
static bool may_retry(struct run *run) {
  if (run->outcome == OUTCOME_RECONNECT) return run->is_resumed = true;
  if (run->outcome != OUTCOME_LOST || run->retries == 0) return false;
  if (run->input_sent > 0 && !run->input_seekable) {
    say("not retrying: the lost node already consumed part of standard input");
    return false;
  }
  run->retries--;
  run->is_resumed = true;
  if (run->input_seekable) lseek(STDIN_FILENO, run->input_start, SEEK_SET);
  run->input_open = !run->input_null;
  run->input_sent = 0;
  say("retrying on another node");
  return true;
}

unsigned require_cores(const struct run_options *options) {
  cpu_set_t set;
  const int error = errno;
  const unsigned cores = sched_getaffinity(0, sizeof set, &set) == 0 ? (unsigned)CPU_COUNT(&set) : (unsigned)sysconf(_SC_NPROCESSORS_ONLN);
  errno = error;
  if (options->cores <= cores) return cores;
  say("the job needs %u cores, and this machine has %u", options->cores, cores);
  exit(STATUS_FAILED);
}

int run_command(const struct run_options *options) {
  static struct run_loss unasked;
  struct run run = {.options = options, .loss = options->loss != NULL ? options->loss : &unasked, .out = {{.file = STDOUT_FILENO}, {.file = STDERR_FILENO}}};
  run.retries = options->retries;
  const uint64_t ignored = signals_ignored(), blocked = signals_blocked();
  run_look_at_input(&run);
  run.attached_tty = options->tty;
  if (run.input_is_terminal) terminal_remember();
  signals_catch();
  do {
    while (!begin(&run, ignored, blocked)) {
      if (options->detach && detach_has_returned()) {
        signals_put_back(ignored);
        if (!await_agent()) return own_job_refuse("the agent of its home node has stopped");
        signals_catch();
        continue;
      }
      if (options->detach) detach_refuse_without_agent();
      run.loss->lost = options->task;
      if (options->task || options->nodes != NULL || options->all || options->why || options->migratable || architecture_is_foreign(options->architecture)) {
        say("cannot reach other nodes: no agent is running on this machine: %s", strerror(errno));
        return STATUS_FAILED;
      }
      signals_put_back(ignored);
      /* The moment of its submission must not decide that a job runs on the head. */
      if (!options->recipe && await_restarting_agent()) {
        signals_catch();
        continue;
      }
      require_cores(options);
      if (options->verbose) say("running locally: no agent is running on this machine (%s)", strerror(errno));
      return run_at_home(&run);
    }
    while (run.outcome == OUTCOME_NONE) {
      if (run.started && options->detach) break;
      pump_once(&run);
    }
    drain_outputs(&run);
    /* The agent records a success when the connection closes, so the report must come first. A list or a build reports for itself. */
    const bool has_succeeded = (run.outcome == OUTCOME_EXIT || run.outcome == OUTCOME_DONE) && run.value == 0;
    if (has_succeeded && run.write_failed && !options->task && !options->recipe) own_job_report_unwritten(run.loss->output_error);
    if (run.outcome == OUTCOME_HOME && !options->task && !options->recipe) own_job_keep_connection(run.socket);
    else close(run.socket);
    if (run.started && options->detach) {
      detach_return();
      return 0;
    }
    terminal_restore();
    /* If the user has interrupted the command, exit with the same signal, so that neither mexec nor mpmake retries it. */
    if (run.outcome == OUTCOME_LOST && run.interrupted_by != 0) signals_die_by(run.interrupted_by);
  } while (may_retry(&run));
  if (run.outcome == OUTCOME_HOME) {
    signals_put_back(ignored);
    return run_at_home(&run);
  }
  if (run.write_failed || run.outcome == OUTCOME_LOST) return STATUS_FAILED;
  if (run.outcome == OUTCOME_EXIT && run.signalled) signals_die_by(run.value);
  return run.value;
}
