/*
 * Receives each program that make or another build tool starts (make-hook/preload.c), and runs it here or on a node.
 *
 * A line on a node is observed (mpwatch/mpwatch.c). Its result counts only if it has succeeded, and if every file that it has used is the
 * same here. Otherwise its changes are undone, and it runs here. A line that the user sends to the nodes is neither observed nor repeated.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include "../client/signals.h"
#include "../common/words.h"
#include "../make-hook/swap-jobserver.h"
#include "../mpcc/mpcc.h"
#include "../mpmake/jobserver.h"
#include "../mpwatch/report.h"
#include "../mpwatch/shared-list.h"
#include "attempt.h"
#include "child.h"
#include "descriptors.h"
#include "remote-job.h"

#define ATTEMPTS_ON_NODES 3
/* With --force-remote or MPMAKE_REMOTE, a line asks again while the nodes are full or slow to respond. */
#define FORCED_REQUESTS 20
#define FORCED_PAUSE_MICROSECONDS 250000
/* The user lists the patterns of targets that must be built here. */
#define HOME_VARIABLE "MPMAKE_HOME"
/* The user lists the patterns of targets whose lines run once on a node. */
#define REMOTE_VARIABLE "MPMAKE_REMOTE"

int line_become(const void *context) {
  const struct line *line = context;
  execvp(line->file, line->arguments);
  const char *error = strerror(errno), *level = getenv("MAKELEVEL");
  if (level != NULL && atoi(level) > 1) fprintf(stderr, "%s[%d]: %s: %s\n", line->make, atoi(level) - 1, line->arguments[0], error);
  else fprintf(stderr, "%s: %s: %s\n", line->make, line->arguments[0], error);
  return 127;
}

/* mpmake's makefile takes itself out of MAKEFILES, but that has no effect with -e, or on the environment of make's own process. */
static void restore_makefiles(const char *own) {
  const char *files = getenv("MAKEFILES");
  if (files == NULL) return;
  if (strncmp(files, own, strlen(own)) == 0 && files[strlen(own)] == ' ') files += strlen(own) + 1;
  if (*files == '\0') unsetenv("MAKEFILES");
  else setenv("MAKEFILES", files, 1);
}

/* Other programs than make run their jobs on this machine, so the line gets the tokens for its CPUs. A make exchanges them again. */
static int become_recursive(const struct line *line, const char *path, int holder) {
  const struct build_setup *setup = &line->build->setup;
  swap_jobserver(setup, &setup->cluster, &setup->local, 0);
  build_enter(setup, path, holder);
  return line_become(line);
}

/* Returns true if a path, or the nearest of its parents that exists, is in a shared directory. Sets `resolved`. */
static bool is_shared(const struct build_state *build, const char *path, char *resolved) {
  char copy[PATH_MAX];
  snprintf(copy, sizeof copy, "%s", path);
  char *existing = copy;
  while (realpath(existing, resolved) == NULL && strlen(existing) > 1) existing = dirname(existing);
  return shared_root_length(build->shared, resolved) > 0;
}

/* Returns a reason to stay that is known before the line runs, which saves an attempt on a node. */
static enum stay first_reason(const struct line *line, const struct recipe *recipe, struct question *question) {
  char path[PATH_MAX] = "", directory[PATH_MAX];
  if (matches_any(line->target, getenv(HOME_VARIABLE))) return STAY_REQUESTED;
  snprintf(directory, sizeof directory, "%s", line->target);
  const bool is_local = getcwd(path, sizeof path) == NULL || shared_root_length(line->build->shared, path) == 0 ||
                        (strchr(directory, '/') != NULL && !is_shared(line->build, dirname(directory), path));
  snprintf(question->detail, sizeof question->detail, "%.255s", is_local ? path : recipe->native);
  if (is_local || recipe->native[0] != '\0') return is_local ? STAY_UNSHARED : STAY_PROCESSOR;
  if (question->runs_once) return STAY_NONE;
  if (recipe->is_incremental) return STAY_INCREMENTAL;
  /* A node would stop the line only when it reaches the append, which usually follows the work. */
  if (recipe->log[0] == '\0' || line->build->force_remote || getenv(IGNORE_VARIABLE) != NULL) return STAY_NONE;
  strcpy(question->detail, recipe->log);
  return STAY_IN_PLACE;
}

/* Returns the signal with which somebody has ended the attempt on purpose, or 0. The kernel sends the others, as for lack of memory. */
static int ending_signal(const struct attempt *attempt) {
  const int number = WIFSIGNALED(attempt->status) && !attempt->is_cancelled ? WTERMSIG(attempt->status) : 0;
  if (child_interruption() != 0) return child_interruption();
  return number == SIGTERM || number == SIGINT || number == SIGHUP || number == SIGQUIT ? number : 0;
}

/* mpmake prints the loss, because the line's own error output is a result: cargo stores it, and configure scripts test it. */
static void report_loss(const struct line *line, const struct attempt *attempt, struct question question) {
  /* mexec's own message is the last of the error output. */
  const char *errors = (const char *)attempt->errors.data, *end = errors + attempt->errors.length, *last = end;
  for (const char *at = errors; at != NULL && (at = memmem(at, (size_t)(end - at), "mexec: ", 7)) != NULL; at++) last = at;
  question.kind = QUESTION_LOST;
  snprintf(question.detail, sizeof question.detail, "%.*s", (int)(end - last), last == NULL ? "" : last);
  question.detail[strcspn(question.detail, "\n")] = '\0';
  question_send(line->build->socket, &question);
}

/* Returns true if the agent has declined the line because of its locale, which asking again cannot change. */
static bool lacks_locale(const struct run_loss *loss, struct question *question) {
  if (!loss->declined || loss->locale[0] == '\0') return false;
  snprintf(question->detail, sizeof question->detail, "%s", loss->locale);
  return true;
}

/* Runs the line on a node without observing it, and ends as it does. Returns only if no node has started it. */
static enum stay run_once(const struct line *line, const struct recipe *recipe, struct question *question, struct run_loss *loss) {
  for (int refusals = 0; refusals < FORCED_REQUESTS; refusals++) {
    /* The child clears this when it has reached the agent. */
    loss->declined = true;
    const int status = child_run(remote_job_run, NULL, &(struct remote_job){line, recipe, line->arguments, loss});
    if (child_interruption() != 0) signals_die_by(child_interruption());
    if (loss->lost) {
      fprintf(stderr, "mpmake: the remote job for %s was lost; it is not repeated, because the target is listed in " REMOTE_VARIABLE "\n",
              line->target);
      /* make deletes a partly written target only if a signal has ended the line. */
      raise(SIGKILL);
    }
    if (!loss->declined) end_as(status);
    if (lacks_locale(loss, question)) return STAY_LOCALE;
    usleep(FORCED_PAUSE_MICROSECONDS);
  }
  return STAY_NO_NODE;
}

/* Runs the line on a node, and exits if that gives a valid result. Otherwise returns why the line has to run here. */
static enum stay run_remotely(const struct line *line, const struct recipe *recipe, struct question *question, const char *excluded,
                              const struct originals *originals) {
  char inherited[256];
  if (!list_inherited(inherited, sizeof inherited)) return STAY_DESCRIPTOR;
  struct run_loss *loss = mmap(NULL, sizeof *loss, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (loss == MAP_FAILED) return STAY_NO_NODE;
  if (question->runs_once) return run_once(line, recipe, question, loss);
  strcpy(loss->nodes, excluded);
  for (int refusals = 0; question->losses < ATTEMPTS_ON_NODES;) {
    const struct attempt attempt = attempt_run(line, recipe, inherited, loss, originals);
    if (ending_signal(&attempt) != 0) {
      attempt_print(&attempt);
      /* make deletes an unfinished target itself, unless it is precious. It would keep what a differing program has finished. */
      strcpy(question->node, loss->node);
      if (loss->node[0] != '\0' && attempt_compare(line, &attempt, question) != STAY_NONE) attempt_undo(line, &attempt);
      signals_die_by(ending_signal(&attempt));
    }
    if (lacks_locale(loss, question)) return STAY_LOCALE;
    if (loss->declined && line->build->force_remote && ++refusals < FORCED_REQUESTS) {
      close(attempt.output);
      usleep(FORCED_PAUSE_MICROSECONDS);
      continue;
    }
    if (loss->declined || (loss->node[0] == '\0' && excluded[0] != '\0')) {
      close(attempt.output);
      break;
    }
    /* The next run must not take this one's object from ccache. */
    if (recipe->compiles) setenv("CCACHE_RECACHE", "1", 1);
    if (loss->lost) {
      attempt_undo(line, &attempt);
      report_loss(line, &attempt, *question);
      close(attempt.output);
      question->losses++;
      continue;
    }
    strcpy(question->node, loss->node);
    const enum stay stay = attempt_verify(line, &attempt, question);
    if (stay != STAY_NONE || attempt.status != 0 || attempt.is_cancelled) {
      const bool has_failed = stay == STAY_NONE || stay == STAY_FAILED || (!attempt.is_complete && WIFSIGNALED(attempt.status));
      if (has_failed) attempt_keep_output(line, &attempt, question->detail, sizeof question->detail);
      attempt_undo(line, &attempt);
      close(attempt.output);
      return has_failed ? STAY_FAILED : stay;
    }
    attempt_publish(&attempt);
    question->kind = QUESTION_SUCCEEDED;
    question_send(line->build->socket, question);
    if (attempt_print(&attempt)) _exit(0);
    fprintf(stderr, "mpmake: cannot write the output for %s: %s\n", line->target, strerror(errno));
    _exit(1);
  }
  return STAY_NO_NODE;
}

/* A discarded attempt may have removed the target, as `update $@ || rm $@` does, and the second run needs the old content. */
static enum stay save_and_run_remotely(const struct line *line, const struct recipe *recipe, struct question *question,
                                       const struct answer *answer) {
  const bool needs_copy = !question->runs_once && !(recipe->compiles && is_object_file(line->target));
  struct originals originals = {.target = file_state_read(line->target, needs_copy ? answer->copy_bytes_most : NO_COPY)};
  if (needs_copy && S_ISREG(originals.target.status.st_mode) && originals.target.content == NULL) return STAY_UNSAVED;
  char command_file[PATH_MAX];
  command_file_of(line->target, command_file);
  if (recipe->appends_to_command_file) originals.command_file = file_state_read(command_file, SAVED_BYTES_MOST);
  const enum stay stay = run_remotely(line, recipe, question, answer->excluded, &originals);
  free(originals.target.content);
  free(originals.command_file.content);
  return stay;
}

/* An object file is not saved before an attempt, so the line's result is right only if it writes the target here too. */
static int repeat_here(const struct line *line, struct question *question, bool has_lost_target) {
  const int status = child_run(line_become, NULL, line);
  if (status != 0) end_as(status);
  question->kind = QUESTION_ONLY_HERE;
  if (question->stay == STAY_FAILED) question_send(line->build->socket, question);
  if (!has_lost_target || is_intact(line->target)) return 0;
  fprintf(stderr, "mpmake: a discarded attempt on a node overwrote %s, and the recipe did not write it again; list it in " HOME_VARIABLE "\n", line->target);
  return 1;
}

static struct question question_for(const struct line *line, const struct recipe *recipe, int holder) {
  struct question question = {.kind = QUESTION_SLOT, .holder = holder, .compiles = recipe->compiles, .rule = recipe->rule};
  strcpy(question.command, recipe->command);
  snprintf(question.target, sizeof question.target, "%.127s", line->target[0] != '\0' ? line->target : recipe->output[0] != '\0' ? recipe->output : recipe->command);
  return question;
}

/* If mpmake exits, all waiting lines get their reply at once. With --run, nothing else limits how many of them would then run here. */
static struct answer wait_for_slot(const struct line *line, const struct question *question) {
  const struct build_setup *setup = &line->build->setup;
  const struct answer answer = question_send(line->build->socket, question);
  if (setup->tool_jobs == 0 || access(setup->program, X_OK) == 0) return answer;
  fputs(ABANDONED_MESSAGE "\n", stderr);
  _exit(1);
}

int line_run(const struct line *line, const struct recipe *recipe, int holder) {
  struct question question = question_for(line, recipe, holder);
  question.runs_once = matches_any(line->target, getenv(REMOTE_VARIABLE));
  question.stay = first_reason(line, recipe, &question);
  struct answer answer = wait_for_slot(line, &question);
  if (!answer.is_remote) return line_become(line);
  const bool had_target = is_intact(line->target);
  bool has_lost_target;
  do {
    question.node[0] = question.detail[0] = '\0';
    question.stay = save_and_run_remotely(line, recipe, &question, &answer);
    has_lost_target = had_target && !is_intact(line->target);
    const bool has_returned = question.node[0] != '\0', is_refused = question.stay == STAY_NO_NODE;
    question.returns += !is_refused;
    /* A failure is repeated here at once, because it is usually an error that the user is waiting for. */
    question.may_leave_again = (is_refused || (has_returned && question.stay != STAY_FAILED)) && !has_lost_target &&
                               question.returns + question.losses < ATTEMPTS_ON_NODES;
    answer = wait_for_slot(line, &question);
  } while (answer.is_remote);
  return question.stay == STAY_FAILED || has_lost_target ? repeat_here(line, &question, has_lost_target) : line_become(line);
}

/* Runs the line in a local slot. It gives the slot up if it starts a build tool or mpcc, which request slots of their own. */
static int run_as_holder(const struct line *line, const struct recipe *recipe, const char *path, int holder, enum stay stay) {
  struct question question = question_for(line, recipe, holder);
  question.stay = stay;
  wait_for_slot(line, &question);
  return become_recursive(line, path, getpid());
}

static int run_recipe(const struct line *line, const char *path, int holder) {
  const struct recipe recipe = recipe_read(line->arguments, line->make, line->target);
  if (recipe.is_idle) return 0;
  const bool is_recursive = has_jobserver(&line->build->setup);
  if (recipe.runs_make || (is_recursive && (recipe.names_make || recipe.command[0] == '\0'))) return become_recursive(line, path, holder);
  /* The head's mpcc differs from that of the nodes, so the line as a whole could not leave the head. */
  if (strcmp(recipe.command, LAUNCHER_NAME) == 0 && !matches_any(line->target, getenv(HOME_VARIABLE))) return become_recursive(line, path, holder);
  return is_recursive || recipe.names_make ? run_as_holder(line, &recipe, path, holder, STAY_JOBSERVER) : line_run(line, &recipe, holder);
}

/* Ninja and cargo start as many steps as the cluster has slots, so those without mpcc have to wait for a local CPU. */
static int run_step(const struct line *line, const char *path, int holder) {
  const struct recipe recipe = recipe_read(line->arguments, "make", line->target);
  /* A make in a step is serial without mpmake, so its makefile may not be safe for parallel builds. */
  jobserver_hide();
  jobserver_offer_to_cargo(&line->build->setup);
  if (strcmp(recipe.command, LAUNCHER_NAME) == 0) return become_recursive(line, path, holder);
  return run_as_holder(line, &recipe, path, holder, recipe.command[0] == '\0' ? STAY_SHORT : STAY_NO_LAUNCHER);
}

int mpsh_main(int argc, char **argv) {
  const char *mode = argc > 1 ? argv[1] : "", *target = getenv(TARGET_VARIABLE), *path;
  if (argc <= LINE_ARGUMENTS || !is_listed(LINE_MODE " " STEP_MODE " " RESTART_MODE, mode)) return mpwatch_main(argc, argv);
  int holder;
  const struct line line = {.build = build_open(argv[2], &path, &holder), .make = argv[3], .file = argv[4], .arguments = argv + LINE_ARGUMENTS, .target = target == NULL ? "" : target};
  unsetenv(TARGET_VARIABLE);
  if (line.build == NULL) return line_become(&line);
  if (strcmp(mode, STEP_MODE) == 0) return run_step(&line, path, holder);
  restore_makefiles(line.build->setup.makefile);
  if (strcmp(mode, RESTART_MODE) == 0) return become_recursive(&line, path, holder);
  return is_read_by_parent() ? line_become(&line) : run_recipe(&line, path, holder);
}
