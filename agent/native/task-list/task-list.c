#define _GNU_SOURCE
#include "task-list.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../client/agent-absence.h"
#include "../client/architecture.h"
#include "../client/detach.h"
#include "../client/own-job.h"
#include "../client/terminal.h"
#include "stale.h"

static void find_working_directory(const struct run_options *job, char path[PATH_MAX]) {
  const char *directory = job->directory != NULL ? job->directory : ".";
  struct stat status;
  if (realpath(directory, path) != NULL && stat(path, &status) == 0) {
    if (S_ISDIR(status.st_mode)) return;
    errno = ENOTDIR;
  } else if (job->nodes != NULL && directory[0] == '/' && snprintf(path, PATH_MAX, "%s", directory) < PATH_MAX) {
    /* The chosen nodes can have a directory that this machine lacks. */
    return;
  }
  say("cannot change directory to %s: %s", directory, strerror(errno));
  exit(STATUS_FAILED);
}

static void use_this_machine(struct dispatch *dispatch) {
  const struct run_options *job = &dispatch->job;
  detach_refuse_without_agent();
  if (job->nodes != NULL || architecture_is_foreign(job->architecture)) {
    say("cannot reach other nodes: no agent is running on this machine: %s", strerror(errno));
    exit(STATUS_FAILED);
  }
  dispatch->capacity.tasks = require_cores(job) / (job->cores > 0 ? job->cores : 1);
  strcpy(dispatch->capacity.home, "localhost");
  say("running locally: no agent is running on this machine");
}

static void find_machines(struct dispatch *dispatch) {
  struct capacity *capacity = &dispatch->capacity;
  dispatch->job.task = capacity_connect(capacity, &dispatch->job, dispatch->list->path, dispatch->working_directory);
  if (!dispatch->job.task && !dispatch->list->detach && await_restarting_agent())
    dispatch->job.task = capacity_connect(capacity, &dispatch->job, dispatch->list->path, dispatch->working_directory);
  if (!dispatch->job.task) use_this_machine(dispatch);
  while (capacity->agent >= 0 && !capacity->is_known) capacity_read(capacity);
  if (!dispatch->job.task || capacity->is_known) return;
  say("%s", capacity->error[0] != '\0' ? capacity->error : "the local agent closed the connection before responding");
  exit(STATUS_FAILED);
}

static void count_earlier_results(struct dispatch *dispatch) {
  struct progress *progress = &dispatch->progress;
  progress->total = dispatch->tasks.count;
  for (struct task *task = dispatch->tasks.all; task < dispatch->tasks.all + progress->total; task++) {
    task->is_due = task->result != RESULT_DONE;
    progress->done += !task->is_due;
  }
  progress->done_before = progress->done;
}

static void print_results(struct dispatch *dispatch) {
  const struct list_options *list = dispatch->list;
  if (list->json) report_json(&dispatch->journal, &dispatch->tasks, &dispatch->capacity.machines, &dispatch->changes);
  else if (list->dry_run) report_unfinished(&dispatch->tasks);
  if ((fflush(stdout) != 0 || ferror(stdout)) && errno != EPIPE) {
    report_note(&dispatch->progress, "cannot write standard output: %s", strerror(errno));
    dispatch->has_failed = true;
  }
  if (dispatch->tasks.count == 0) say("the list has no tasks");
  else report_summary(&dispatch->progress, &dispatch->journal, &dispatch->tasks, list->dry_run);
}

int task_list_main(const struct list_options *list, const struct run_options *job) {
  static struct dispatch dispatch;
  /* Fills closed standard descriptors, so that messages cannot go to the journal. */
  for (int file = 0; file <= STDERR_FILENO; file++)
    if (fcntl(file, F_GETFD) < 0 && open("/dev/null", O_RDWR) < 0) return STATUS_FAILED;
  dispatch.list = list;
  dispatch.job = *job;
  dispatch.shell.environment = job->environment != NULL ? job->environment : environ;
  dispatch.shell.directory = job->directory != NULL ? job->directory : ".";
  dispatch.tasks = tasks_read(list->path, list->shell, &dispatch.shell);
  find_working_directory(job, dispatch.working_directory);
  /* An invalid range of nodes must be reported before --fresh discards any results. */
  const bool runs = dispatch.tasks.count > 0 && !list->dry_run;
  if (runs) {
    find_machines(&dispatch);
    own_job_begin();
  }
  /* Without an agent, the tasks get the PID of the list as their ID. */
  own_job_name();
  const struct journal_options journal = {.list = list->path, .output = job->output != NULL ? detach_expand(job->output) : NULL, .working_directory = dispatch.working_directory, .fresh = list->fresh, .dry_run = !runs};
  journal_open(&dispatch.journal, &journal, &dispatch.tasks);
  count_earlier_results(&dispatch);
  if (!stale_check(&dispatch, !runs) && runs) {
    if (list->json) report_json(&dispatch.journal, &dispatch.tasks, &dispatch.capacity.machines, &dispatch.changes);
    return STATUS_FAILED;
  }
  if (runs && list->detach && !(detach_prepare_list() && detach_redirect())) return STATUS_FAILED;
  if (runs) dispatch_tasks(&dispatch);
  print_results(&dispatch);
  if (dispatch.stopped_by != 0) return own_job_end((struct job_end){.status = W_EXITCODE(0, dispatch.stopped_by)});
  return dispatch.has_failed ? STATUS_FAILED : dispatch.progress.failed > 0 ? 1 : 0;
}
