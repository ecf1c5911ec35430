/*
 * mpmake runs the machine's unpatched make and distributes the recipes over the cluster.
 *
 * A library in make (make-hook/preload.c) hands each recipe line to mpsh, which asks mpmake over a socket where to run it. mpmake is also
 * make's jobserver, and adjusts the number of tokens to the load of the cluster.
 *
 * With --run, it starts another command in make's place. The library then works in Ninja and cargo too, and mpcc asks for the slots.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../client/architecture.h"
#include "../client/client.h"
#include "../client/own-job.h"
#include "../client/query.h"
#include "build-files.h"
#include "make-arguments.h"
#include "mpmake.h"

/* Linux has pidfds since 5.3. Without them, mpmake polls the processes of recipe lines at this interval. */
#define PROCESS_POLL_MS 10
/* A waiting line is considered again at this interval, because the running lines take time and create directories. */
#define WAITING_POLL_MS 100
/* A forced build and one with --run wait this long for the agent's first report of the free slots. */
#define FIRST_VIEW_MS 10000

/* mpmake's own options. No option of make begins like one of them. */
struct options {
  const char *architecture;
  bool force_remote, summary;
  int run_at; /* the position of --run among the remaining arguments, or 0 */
};

static unsigned processors(void) {
  cpu_set_t set;
  return sched_getaffinity(0, sizeof set, &set) == 0 ? (unsigned)CPU_COUNT(&set) : 1;
}

static _Noreturn void become_make(char **words) {
  execvp(words[0], words);
  fprintf(stderr, "mpmake: cannot start %s: %s\n", words[0], strerror(errno));
  _exit(127);
}

static void set_jobs(struct make_arguments *arguments, unsigned jobs) {
  memmove(arguments->words + 2, arguments->words + 1, (size_t)arguments->count++ * sizeof *arguments->words);
  if (asprintf(&arguments->words[1], "-j%u", jobs) < 0) abort();
}

/* Writes this machine's changes to the shared directories, and forgets what it has cached of them. */
static void refresh_files(void) {
  struct buffer request = {0}, reply = {0};
  json_text(&request, "kind", "refresh");
  query_agent(&request, &reply);
}

static void start_make(struct driver *driver, char **words, const sigset_t *mask) {
  const pid_t parent = getpid();
  struct rlimit files;
  /* Each running recipe line needs a descriptor. make keeps the user's limit. */
  getrlimit(RLIMIT_NOFILE, &files);
  if (files.rlim_cur < 2 * RUNNING_MOST) setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max < 2 * RUNNING_MOST ? files.rlim_max : 2 * RUNNING_MOST, files.rlim_max});
  /* vfork is faster than fork, and the parent has nothing to do until make has started. */
  driver->make = vfork();
  if (driver->make != 0) return;
  prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (getppid() != parent) _exit(1);
  for (int end = 0; end < 2 && driver->has_jobserver; end++) fcntl(driver->jobserver.local[end], F_SETFD, 0);
  setrlimit(RLIMIT_NOFILE, &files);
  sigprocmask(SIG_SETMASK, mask, NULL);
  become_make(words);
}

/* Handles one signal and returns true if make has exited. Signals from the terminal (Ctrl-C) are not forwarded, because make has
 * received them too, and a second one would kill it before it has cleaned up. */
static bool take_signal(struct driver *driver, int *status) {
  struct signalfd_siginfo signal_info;
  if (read(driver->signals, &signal_info, sizeof signal_info) != sizeof signal_info) return false;
  if (signal_info.ssi_signo == SIGCHLD) return waitpid(driver->make, status, WNOHANG) == driver->make;
  if (signal_info.ssi_code <= 0) kill(driver->make, (int)signal_info.ssi_signo);
  return false;
}

static bool has_ended(pid_t pid) { return kill(pid, 0) != 0 && errno == ESRCH; }

static void offer_jobs(struct driver *driver) {
  if (driver->has_jobserver) jobserver_adjust(&driver->jobserver, slots_total(&driver->slots));
  if (driver->tool_setup != NULL) driver->tool_setup->tool_jobs = slots_most(&driver->slots);
}

static int serve(struct driver *driver) {
  static struct pollfd files[RUNNING_MOST + 3];
  int status = 0;
  for (bool is_over = false; !is_over;) {
    files[0] = (struct pollfd){.fd = driver->signals, .events = POLLIN};
    files[1] = (struct pollfd){.fd = driver->listener, .events = POLLIN};
    files[2] = (struct pollfd){.fd = driver->agent, .events = POLLIN};
    const unsigned count = driver->running_count;
    for (unsigned i = 0; i < count; i++) files[3 + i] = (struct pollfd){.fd = driver->running[i].process, .events = POLLIN};
    const int timeout = driver->slots.busy[CHOICE_WAIT] > 0 ? WAITING_POLL_MS : -1;
    if (poll(files, 3 + count, count > 0 && driver->running[0].process < 0 ? PROCESS_POLL_MS : timeout) < 0) continue;
    is_over = files[0].revents != 0 && take_signal(driver, &status);
    while ((files[1].revents != 0 || is_over) && line_accept(driver)) {}
    /* make starts a line when another has ended. The new line must find that line's slot free. */
    if (count > 0 && (files[1].revents != 0 || is_over)) poll(files + 3, count, 0);
    for (unsigned i = count; i-- > 0;)
      if (files[3 + i].fd >= 0 ? files[3 + i].revents != 0 : has_ended(driver->running[i].pid)) line_end(driver, i);
    if (files[2].revents != 0) view_read(driver);
    if (files[2].revents != 0 || now_seconds() - driver->summary.began > FIRST_VIEW_MS / 1000) driver->slots.awaits_view = false;
    lines_answer(driver);
    offer_jobs(driver);
    summary_show_progress(&driver->summary, &driver->slots);
  }
  return status;
}

static int run_build(struct driver *driver, char **words) {
  sigset_t taken, before;
  /* If the caller ignores SIGCHLD, the kernel would not report that make has exited. */
  signal(SIGCHLD, SIG_DFL);
  sigemptyset(&taken);
  for (size_t i = 0; i < 5; i++) sigaddset(&taken, (int[]){SIGCHLD, SIGINT, SIGTERM, SIGHUP, SIGQUIT}[i]);
  sigprocmask(SIG_BLOCK, &taken, &before);
  driver->signals = signalfd(-1, &taken, SFD_CLOEXEC);
  offer_jobs(driver);
  driver->summary.began = now_seconds();
  start_make(driver, words, &before);
  const int status = serve(driver);
  sigprocmask(SIG_SETMASK, &before, NULL);
  if (driver->has_used_nodes && !WIFSIGNALED(status)) refresh_files();
  return status;
}

/* Removes mpmake's own options from the arguments. --architecture may be shortened to --ar. */
static struct options take_options(int *argc, char **argv) {
  struct options options = {.summary = getenv("MPMAKE_SUMMARY") != NULL};
  int kept = 1, at = 1;
  for (; at < *argc && strcmp(argv[at], "--") != 0 && strcmp(argv[at], "--run") != 0; at++) {
    const char *word = argv[at];
    const size_t length = strcspn(word, "=");
    if (strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0) dprintf(STDOUT_FILENO, "%s\n", mpmake_help);
    if (strcmp(word, "--force-remote") == 0) options.force_remote = true;
    else if (strcmp(word, "--summary") == 0) options.summary = true;
    else if (length < 4 || strncmp(word, "--architecture", length) != 0) argv[kept++] = argv[at];
    else if (word[length] == '=') options.architecture = architecture_parse("mpmake", word + length + 1);
    else if (++at < *argc) options.architecture = architecture_parse("mpmake", argv[at]);
    else usage_fault("mpmake", "--architecture requires a value: amd64, arm64 or any");
  }
  if (at < *argc && strcmp(argv[at], "--run") == 0) options.run_at = kept;
  while (at < *argc) argv[kept++] = argv[at++];
  argv[*argc = kept] = NULL;
  return options;
}

/* Runs mpmake itself on a node of the given architecture, because $(shell …) calls and local recipes need that architecture too. */
static int build_elsewhere(const struct options *options, int argc, char **argv) {
  if (getenv(BUILD_VARIABLE) != NULL) usage_fault("mpmake", "--architecture %s cannot be used in a recipe of another mpmake", options->architecture);
  size_t count = 0, kept = 0;
  while (environ[count] != NULL) count++;
  char **environment = must(calloc(count + 1, sizeof *environment)), **words = must(calloc((size_t)argc + 3, sizeof *words)), **word = words;
  /* The mpmake on the node must use the node's own agent. */
  for (size_t i = 0; i < count; i++)
    if (strncmp(environ[i], "PROVISION_AGENT_SOCKET=", 23) != 0) environment[kept++] = environ[i];
  *word++ = "mpmake";
  if (options->force_remote) *word++ = "--force-remote";
  if (options->summary && getenv("MPMAKE_SUMMARY") == NULL) *word++ = "--summary";
  memcpy(word, argv + 1, (size_t)argc * sizeof *word);
  return run_command(&(struct run_options){.arguments = words, .architecture = options->architecture, .environment = environment});
}

/* Returns the command that follows --run. `arguments` are those before it. */
static char **command_to_run(char **words, const struct make_arguments *arguments) {
  if (arguments->count > 1) usage_fault("mpmake", "%s cannot be used with --run; put the command's arguments after the command", arguments->words[1]);
  if (words[0] != NULL && strcmp(words[0], "--") == 0) words++;
  if (words[0] == NULL || words[0][0] == '-') usage_fault("mpmake", "--run requires a command as its next argument, such as ninja");
  return words;
}

int mpmake_main(int argc, char **argv) {
  static struct driver driver;
  const struct options options = take_options(&argc, argv);
  if (architecture_is_foreign(options.architecture)) return build_elsewhere(&options, argc, argv);
  const bool any_architecture = options.architecture != NULL && strcmp(options.architecture, "any") == 0;
  struct make_arguments arguments = make_arguments_read(options.run_at > 0 ? options.run_at : argc, argv);
  char **command = options.run_at > 0 ? command_to_run(argv + options.run_at + 1, &arguments) : NULL;
  struct slots *slots = &driver.slots;
  const char *places = getenv("MPMAKE_SLOTS");
  arguments.words[0] = getenv("MPMAKE_MAKE") != NULL ? getenv("MPMAKE_MAKE") : "make";
  slots->here = processors();
  slots->limit = arguments.has_jobs ? arguments.jobs : make_flags_jobs(getenv("MAKEFLAGS"));
  slots->force_remote = options.force_remote;
  const bool is_nested = getenv(BUILD_VARIABLE) != NULL;
  if (!is_nested) refresh_files();
  if (command != NULL && is_nested) become_make(command);
  /* Other tools than make are parallel by default, so only the slots can make their forced builds serial. */
  if (command != NULL && options.force_remote && !arguments.has_jobs && slots->limit == 0) slots->limit = 1;
  /* Plain make runs if there is nothing to distribute: with options such as -n or -j1, or inside another mpmake. */
  if (command == NULL && (arguments.passive || (slots->limit == 1 && !options.force_remote) || is_nested)) {
    argv[0] = arguments.words[0];
    become_make(argv);
  }
  driver.agent = places == NULL ? view_begin(any_architecture, argv) : -1;
  if (places != NULL) slots->away = slots->away_most = (unsigned)strtoul(places, NULL, 10);
  const bool needs_slots = driver.agent >= 0 || slots->away > 0 || (command != NULL && slots->limit > 0 && !options.force_remote);
  struct build_state *build = needs_slots ? build_files_create(&driver.listener) : NULL;
  if (build == NULL) {
    if (options.force_remote) usage_fault("mpmake", "--force-remote: no node can be reached; check that an agent is running on this machine");
    if (command != NULL) become_make(command);
    set_jobs(&arguments, slots->limit > 0 ? slots->limit : slots->here);
    become_make(arguments.words);
  }
  driver.build = build;
  own_job_begin();
  build->any_architecture = any_architecture;
  build->force_remote = options.force_remote;
  if (command != NULL) driver.tool_setup = &build->setup;
  if ((options.force_remote || command != NULL) && driver.agent >= 0 && poll(&(struct pollfd){.fd = driver.agent, .events = POLLIN}, 1, FIRST_VIEW_MS) == 1) view_read(&driver);
  else slots->awaits_view = driver.agent >= 0;
  /* A forced build is serial without -j, as make is, so that its output can be compared with make's. */
  driver.has_jobserver = slots->limit != 1 && (!options.force_remote || arguments.has_jobs || slots->limit > 0);
  if (driver.has_jobserver) jobserver_begin(&driver.jobserver, &build->setup, slots->here, slots->limit);
  else if (arguments.has_jobs) set_jobs(&arguments, 1);
  driver.summary.shows_progress = command == NULL && isatty(STDERR_FILENO) && (arguments.silent || !isatty(STDOUT_FILENO));
  const int status = run_build(&driver, command != NULL ? command : arguments.words);
  summary_end(&driver.summary, options.summary, options.force_remote);
  return own_job_end((struct job_end){.status = status});
}
