/* Assigns slots to recipe lines. A line holds its slot until a pidfd reports that its mpsh has exited. */
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "../mpwatch/report.h"
#include "activity.h"
#include "mpmake.h"

#define SAMPLE_SECONDS 0.5
/* A refused line waits this long for a local CPU before it asks the nodes again. The pause doubles with each of the first refusals. */
#define REFUSAL_PAUSE_SECONDS 0.25
#define REFUSAL_DOUBLINGS 4
/* The copies of old targets may fill an eighth of the memory, and one copy must not delay its line much. */
#define COPY_MEMORY_DIVISOR 8
#define COPY_BYTES_MOST (256 << 20)

#define TERMINATE(text) ((text)[sizeof(text) - 1] = '\0')

/* Returns false if the message is missing or malformed. Blocking briefly is safe, because mpsh sends it immediately. */
static bool read_question(int connection, struct question *question) {
  struct pollfd ready = {.fd = connection, .events = POLLIN};
  if (poll(&ready, 1, 10000) != 1 || recv(connection, question, sizeof *question, MSG_DONTWAIT) != sizeof *question) return false;
  TERMINATE(question->command);
  TERMINATE(question->target);
  TERMINATE(question->node);
  TERMINATE(question->detail);
  return question->stay < STAY_REASONS;
}

struct running *line_of(struct driver *driver, pid_t pid) {
  for (struct running *line = driver->running; line < driver->running + driver->running_count; line++)
    if (line->pid == pid) return line;
  return NULL;
}

static void set_choice(struct driver *driver, struct running *line, enum slots_choice choice) {
  driver->slots.busy[line->choice]--;
  driver->slots.busy[line->choice = choice]++;
}

/* Returns NULL if the line cannot be tracked, usually because its process has already exited. */
static struct running *add_line(struct driver *driver, pid_t pid) {
  const int process = driver->running_count == RUNNING_MOST ? -1 : (int)syscall(SYS_pidfd_open, pid, 0);
  if (driver->running_count == RUNNING_MOST || (process < 0 && errno != ENOSYS)) return NULL;
  struct running *line = &driver->running[driver->running_count++];
  *line = (struct running){.connection = -1, .process = process, .pid = pid, .question = must(malloc(sizeof *line->question)), .choice = CHOICE_WAIT};
  driver->slots.busy[CHOICE_WAIT]++;
  return line;
}

/* Counts the time that a line has spent on a node in vain. */
static void count_discarded(struct driver *driver, struct running *line, const struct question *question) {
  if (line == NULL || line->choice != CHOICE_AWAY) return;
  const double seconds = now_seconds() - line->since;
  line->since += seconds;
  summary_count_discarded(&driver->summary, question, seconds);
  if (question->kind != QUESTION_LOST) rule_learn_return(rule_of(&driver->slots.rules, question), question, seconds);
}

/* Returns true if the line now waits for a reply on the connection. A line that has returned from a node requests a second slot. */
static bool take_request(struct driver *driver, pid_t pid, int connection, const struct question *question) {
  struct running *holder = question->holder == 0 ? NULL : line_of(driver, question->holder), *line = line_of(driver, pid);
  /* The enclosing line has started make, whose lines could otherwise wait for its slot for ever. */
  if (holder != NULL && holder->connection < 0) set_choice(driver, holder, CHOICE_NONE);
  if (line == NULL) line = add_line(driver, pid);
  if (line == NULL || line->connection >= 0) return false;
  if (question->node[0] != '\0') count_discarded(driver, line, question);
  set_choice(driver, line, CHOICE_WAIT);
  line->depth = holder == NULL || holder == line ? line->depth : holder->depth + 1;
  line->connection = connection;
  line->since = now_seconds();
  *line->question = *question;
  /* A line that returns again tells nothing new about the nodes. */
  if (question->returns == 1 && (question->stay == STAY_DIFFERENT || question->stay == STAY_UNWATCHED)) slots_learn_failure(&driver->slots, question);
  /* A line of file utilities would probably have stayed anyway. */
  if (question->command[0] != '\0' || question->returns > 0 || question->runs_once || driver->slots.force_remote)
    summary_warn(&driver->summary, question);
  return true;
}

static void release(struct question *question) {
  question->may_leave_again = false;
  question->stay = STAY_NONE;
}

/* If a line succeeds at its second attempt, the lines that have returned for the same reason probably will too. */
static void take_success(struct driver *driver, const struct running *line, const struct question *question) {
  const bool is_retry = line != NULL && line->question->is_retry;
  slots_learn_success(&driver->slots, question, is_retry);
  for (struct running *other = driver->running; is_retry && other < driver->running + driver->running_count; other++) {
    struct question *waiting = other->question;
    if (other->connection >= 0 && waiting->may_leave_again && waiting->rule == question->rule && waiting->stay == line->question->stay) release(waiting);
  }
}

bool line_accept(struct driver *driver) {
  struct ucred peer;
  struct question question;
  socklen_t size = sizeof peer;
  const int connection = accept4(driver->listener, NULL, NULL, SOCK_CLOEXEC);
  if (connection < 0) return false;
  if (getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && (peer.uid == geteuid() || peer.uid == 0) && read_question(connection, &question)) {
    if (question.kind == QUESTION_SLOT && take_request(driver, peer.pid, connection, &question)) return true;
    if (question.kind == QUESTION_SUCCEEDED) take_success(driver, line_of(driver, peer.pid), &question);
    if (question.kind == QUESTION_LOST) {
      count_discarded(driver, line_of(driver, peer.pid), &question);
      summary_report_loss(&driver->summary, &question);
    }
    if (question.kind == QUESTION_ONLY_HERE) {
      slots_learn_failure(&driver->slots, &question);
      summary_warn(&driver->summary, &question);
    }
  }
  /* When the connection closes without a reply, mpsh runs the line locally. */
  close(connection);
  return true;
}

/* Returns true if the line belongs to a nested build, and only lines outside such builds have the local slots. These may be waiting for a
 * lock that the nested build holds, as a second cargo does for the target directory. */
static bool may_be_awaited(const struct driver *driver, const struct running *line) {
  if (line->depth == 0) return false;
  for (const struct running *other = driver->running; other < driver->running + driver->running_count; other++)
    if (other->choice == CHOICE_HERE && other->depth >= line->depth) return false;
  return true;
}

/* A line that was expected to be short corrects its rule's time while it runs, so that the waiting lines of that rule can leave. */
static void find_overdue(struct driver *driver) {
  const double now = now_seconds();
  for (struct running *line = driver->running; line < driver->running + driver->running_count; line++) {
    if ((line->choice != CHOICE_BRIEF && line->choice != CHOICE_TRIAL) || now - line->since < UTILITY_SECONDS) continue;
    rule_of(&driver->slots.rules, line->question)->seconds = now - line->since;
    set_choice(driver, line, CHOICE_OVERDUE);
  }
}

static bool is_long_local(const struct running *line, double now) {
  const bool is_local = line->choice == CHOICE_HERE || line->choice == CHOICE_OVERDUE || line->choice == CHOICE_ASLEEP;
  return is_local && now - line->since >= SAMPLE_SECONDS;
}

/* make has started the waiting lines, so a running line may be waiting for one of them. It lends them its slot while it sleeps. */
static void find_sleeping(struct driver *driver) {
  const double now = now_seconds();
  if (driver->slots.busy[CHOICE_WAIT] == 0 || now - driver->sampled < SAMPLE_SECONDS) return;
  for (struct running *line = driver->running; line < driver->running + driver->running_count; line++) {
    if (!is_long_local(line, now)) continue;
    if (driver->sampled < now) activity_sample(driver);
    driver->sampled = now;
    if (!line->is_active) set_choice(driver, line, CHOICE_ASLEEP);
    else if (line->choice == CHOICE_ASLEEP) set_choice(driver, line, CHOICE_HERE);
  }
}

static long copy_limit(const struct slots *slots) {
  const long share = sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE) / COPY_MEMORY_DIVISOR / (slots_most(slots) + 1);
  return share < SAVED_BYTES_MOST ? SAVED_BYTES_MOST : share < COPY_BYTES_MOST ? share : COPY_BYTES_MOST;
}

static void release_if_due(struct running *line) {
  struct question *question = line->question;
  if (!question->may_leave_again) return;
  /* All of the first lines in a directory return for `mkdir -p $(@D)`, but only one of them has to create it here. */
  if (question->stay == STAY_DIRECTORY && access(question->detail, F_OK) == 0) release(question);
  if (question->stay != STAY_NO_NODE || now_seconds() - line->since < REFUSAL_PAUSE_SECONDS * (1 << line->pause_doublings)) return;
  line->pause_doublings += line->pause_doublings < REFUSAL_DOUBLINGS;
  release(question);
}

void lines_answer(struct driver *driver) {
  find_overdue(driver);
  find_sleeping(driver);
  for (struct running *line = driver->running; line < driver->running + driver->running_count; line++) {
    if (line->connection < 0) continue;
    release_if_due(line);
    set_choice(driver, line, slots_choose(&driver->slots, line->question, may_be_awaited(driver, line)));
    if (line->choice == CHOICE_WAIT) continue;
    struct answer answer = {.is_remote = line->choice == CHOICE_AWAY, .copy_bytes_most = copy_limit(&driver->slots)};
    if (answer.is_remote && !line->question->is_retry) slots_excluded(&driver->slots, line->question->command, answer.excluded, sizeof answer.excluded);
    send(line->connection, &answer, offsetof(struct answer, excluded) + strlen(answer.excluded), MSG_NOSIGNAL | MSG_DONTWAIT);
    close(line->connection);
    line->connection = -1;
    line->since = now_seconds();
    driver->has_used_nodes |= answer.is_remote;
  }
}

void line_end(struct driver *driver, unsigned index) {
  struct running *line = &driver->running[index];
  if (line->connection >= 0) close(line->connection);
  else if (line->choice != CHOICE_NONE) {
    const double seconds = now_seconds() - line->since;
    slots_learn_end(&driver->slots, line->question, seconds, line->choice == CHOICE_AWAY);
    summary_count(&driver->summary, line->question, line->choice == CHOICE_AWAY, seconds);
    /* A short line, such as CMake's progress message, would gain nothing from a node. */
    if (line->choice != CHOICE_AWAY && line->question->has_missed_node && seconds >= UTILITY_SECONDS && !driver->slots.force_remote)
      summary_count_kept(&driver->summary, line->question, seconds / driver->slots.here);
  }
  driver->slots.busy[line->choice]--;
  if (line->process >= 0) close(line->process);
  free(line->question);
  memmove(line, line + 1, (--driver->running_count - index) * sizeof *line);
}
