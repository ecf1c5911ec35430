/*
 * mpmake runs make and distributes the recipes over the cluster.
 *
 * It uses the machine's unpatched make. A makefile in MAKEFILES sets mpmake's shell (mpsh.c) for all recipes, including those of
 * sub-makes. (--eval would work too, but it adds text to MAKEFLAGS, which makefiles search: Kbuild would find an `s` and build
 * silently.)
 * mpmake is make's jobserver. The pipe holds one token per slot in the cluster, minus make's implicit one, and follows the load.
 * The shell asks mpmake over a socket where to run each recipe line. The line holds its slot until a pidfd reports the shell's exit.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "../client/architecture.h"
#include "../client/client.h"
#include "make-arguments.h"
#include "mpmake.h"
#include "../client/signals.h"

#define PROGRESS_SECONDS 0.25
/* Linux has pidfds since 5.3. Without them, mpmake polls the processes of recipe lines at this interval. */
#define PROCESS_POLL_MS 10

static double now_seconds(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static unsigned processors(void) {
  cpu_set_t set;
  return sched_getaffinity(0, sizeof set, &set) == 0 ? (unsigned)CPU_COUNT(&set) : 1;
}

static _Noreturn void become_make(char **words) {
  execvp(words[0], words);
  fprintf(stderr, "mpmake: cannot start %s: %s\n", words[0], strerror(errno));
  _exit(127);
}

/* --- Tokens --------------------------------------------------------------------------------------------------------- */

static void adjust_tokens(struct driver *driver) {
  unsigned wanted = driver->slots.here + driver->slots.away;
  if (driver->limit > 0 && wanted > driver->limit) wanted = driver->limit;
  wanted = wanted > 0 ? wanted - 1 : 0;
  for (; driver->tokens < wanted; driver->tokens++)
    if (write(driver->token_pipe[1], "+", 1) != 1) return;
  while (driver->tokens > wanted) {
    /* Take a jobserver token back from the pipe. The read must not block, because make may take the token first. The pipe is reopened so
     * that O_NONBLOCK does not affect make. */
    struct pollfd ready = {.fd = driver->token_pipe[0], .events = POLLIN};
    char token;
    if (poll(&ready, 1, 0) != 1) return;
    char path[40];
    snprintf(path, sizeof path, "/proc/self/fd/%d", driver->token_pipe[0]);
    const int reader = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    const ssize_t got = reader < 0 ? -1 : read(reader, &token, 1);
    if (reader >= 0) close(reader);
    if (got != 1) return;
    driver->tokens--;
  }
}

/* --- Recipe lines and progress -------------------------------------------------------------------------------------- */

/* Returns false if the request is missing or malformed. Blocking briefly is safe, because mpmake's shell sends it immediately. */
static bool read_question(int connection, struct running *line, struct recipe_question *question) {
  struct pollfd ready = {.fd = connection, .events = POLLIN};
  if (poll(&ready, 1, 1000) != 1) return false;
  const ssize_t got = recv(connection, question, sizeof *question, MSG_DONTWAIT), fixed = offsetof(struct recipe_question, touched);
  if (got < fixed || question->place > RECIPE_ANYWHERE || (got > fixed && question->touched[got - fixed - 1] != '\0')) return false;
  line->place = question->place;
  line->held = question->held != 0;
  snprintf(line->command, sizeof line->command, "%.31s", question->command);
  line->touched_length = (size_t)(got - fixed);
  line->touched = malloc(line->touched_length + 1);
  if (line->touched == NULL) abort();
  memcpy(line->touched, question->touched, line->touched_length);
  return true;
}

static void count_line(struct driver *driver, const struct running *line, int by) {
  if (line->choice == CHOICE_HERE) driver->slots.here_busy = (unsigned)((int)driver->slots.here_busy + by);
  if (line->choice == CHOICE_AWAY) driver->slots.away_busy = (unsigned)((int)driver->slots.away_busy + by);
}

/* Handles a recipe line that could not run on its node because a program is missing there. Frees its slot and warns once. */
static void line_returned(struct driver *driver, pid_t pid, const struct recipe_question *question) {
  for (struct running *line = driver->running; line < driver->running + driver->running_count; line++) {
    if (line->pid != pid || line->choice != CHOICE_AWAY) continue;
    count_line(driver, line, -1);
    line->place = RECIPE_AT_ONCE;
    line->choice = CHOICE_HERE_FREE;
  }
  if (driver->warned_of_program) return;
  driver->warned_of_program = true;
  fprintf(stderr, "mpmake: warning: a node lacks a program that the recipe for %.127s needs (%.31s); such recipes run on this machine\n", question->target, question->command);
}

/* Accepts a connection from the shell of a recipe line. The shell reports the directories that the line may change, and usually requests
 * a job slot. */
static void line_accept(struct driver *driver) {
  struct ucred peer;
  socklen_t size = sizeof peer;
  const int connection = accept4(driver->listener, NULL, NULL, SOCK_CLOEXEC);
  if (connection < 0) return;
  struct running line = {.connection = connection, .process = -1};
  const bool known = getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && (peer.uid == geteuid() || peer.uid == 0);
  static struct recipe_question question;
  if (known && read_question(connection, &line, &question)) {
    if (question.again) line_returned(driver, peer.pid, &question);
    line.pid = peer.pid;
    line.process = (int)syscall(SYS_pidfd_open, peer.pid, 0);
    if ((line.process >= 0 || errno == ENOSYS) && driver->running_count + 1 < RUNNING_MOST) {
      driver->running[driver->running_count++] = line;
      return;
    }
    /* The line cannot be tracked, usually because its process has already exited, so record its changed directories now. */
    news_add(&driver->news, line.touched, line.touched_length, now_seconds());
  }
  /* When the connection closes without a response, the shell runs the line locally. */
  close(connection);
  if (line.process >= 0) close(line.process);
  free(line.touched);
}

/* Assigns free slots to the waiting recipe lines, oldest first, and replies to each line's shell with where to run it. */
static void lines_answer(struct driver *driver) {
  static char answer[NEWS_BYTES];
  for (unsigned i = 0; i < driver->running_count; i++) {
    struct running *line = &driver->running[i];
    if (line->connection < 0) continue;
    line->choice = line->place == RECIPE_AT_ONCE ? CHOICE_HERE_FREE : slots_choose(&driver->slots, line->place, line->command, line->held);
    if (line->choice == CHOICE_WAIT) continue;
    answer[0] = line->choice == CHOICE_AWAY ? ANSWER_AWAY : ANSWER_HERE;
    if (line->place != RECIPE_AT_ONCE) {
      news_tell(&driver->news, answer + 1, sizeof answer - 1, now_seconds());
      send(line->connection, answer, strlen(answer) + 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    }
    close(line->connection);
    line->connection = -1;
    line->since = now_seconds();
    count_line(driver, line, 1);
  }
}

/* Releases the slot of a finished recipe line, and records its duration and the directories that it may have changed. */
static void line_end(struct driver *driver, unsigned index) {
  struct running *line = &driver->running[index];
  news_add(&driver->news, line->touched, line->touched_length, now_seconds());
  free(line->touched);
  if (line->connection >= 0) close(line->connection);
  else if (line->place != RECIPE_AT_ONCE) {
    const double seconds = now_seconds() - line->since;
    slots_learn(&driver->slots, line->command, seconds);
    driver->busy_seconds += seconds;
    if (line->choice == CHOICE_AWAY) driver->done_away++;
    else driver->done_here++;
    count_line(driver, line, -1);
  }
  if (line->process >= 0) close(line->process);
  memmove(line, line + 1, (--driver->running_count - index) * sizeof *line);
}

static void show(struct driver *driver) {
  const double now = now_seconds();
  if (!driver->progress || now - driver->shown < PROGRESS_SECONDS) return;
  driver->shown = now;
  fprintf(stderr, "\r\033[K%u done, running: %u local, %u remote, average parallelism %.1f\r", driver->done_here + driver->done_away, driver->slots.here_busy, driver->slots.away_busy,
          driver->busy_seconds / (now - driver->began + 1e-9));
}

static void sum_up(const struct driver *driver) {
  const double seconds = now_seconds() - driver->began;
  if (driver->progress) fputs("\r\033[K", stderr);
  if (getenv("MPMAKE_SUMMARY") != NULL)
    fprintf(stderr, "mpmake: %u recipes here, %u on other nodes, in %.2f s; average parallelism %.2f\n", driver->done_here, driver->done_away, seconds, driver->busy_seconds / (seconds + 1e-9));
}

/* --- Make ----------------------------------------------------------------------------------------------------------- */

/*
 * Creates the makefile that make reads before all others. It overrides SHELL and .SHELLFLAGS for every target through the pattern `%`.
 * make does not apply pattern-specific variables while it parses, and $(eval) counts as parsing, so the inner $(SHELL) expands to the
 * project's own value. (`+=` on .SHELLFLAGS would work with make 4.3, but 4.4.1 uses only the appended part.) MAKEFILE_LIST is cleared
 * for makefiles that expect to be its first entry.
 *
 * make 4.3, unless patched as in Debian and EL, leaves an inherited jobserver open in every line until it has run a recursive one. All
 * lines would then look recursive and run locally, so this makefile first runs a recursive line that remakes an optional makefile.
 */
static void make_first_makefile(char *path, size_t size, const char *shell) {
  const int file = memfd_create("mpmake", 0);
  if (file < 0) abort();
  dprintf(file,
          "%%: override SHELL := %s\n"
          "%%: .SHELLFLAGS = $(if $(MPMAKE-WAS),,$(eval .mpmake: MPMAKE-WAS := $$(eval MPMAKE-WAS := $$$$(.SHELLFLAGS) --mpmake-shell $$$$(SHELL) --)))$(MPMAKE-WAS)\n"
          "%%: export " RECIPE_TARGET " = $@\n"
          "ifeq ($(MAKE_VERSION),4.3)\n"
          "-include " RECIPE_FIRST_TARGET "\n"
          RECIPE_FIRST_TARGET ": ; +@true\n"
          "endif\n"
          "MAKEFILE_LIST :=\n",
          shell);
  snprintf(path, size, "/proc/%d/fd/%d", getpid(), file);
}

static int listen_for_lines(char *name, size_t size) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  const int file = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
  snprintf(name, size, "provision-mpmake-%d-%llx", getpid(), (unsigned long long)(now_seconds() * 1e9));
  memcpy(address.sun_path + 1, name, strlen(name));
  if (file < 0 || bind(file, (struct sockaddr *)&address, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + strlen(name))) != 0 || listen(file, 1024) != 0) abort();
  return file;
}

/* A parent make puts the variables of its command line after " -- " in MAKEFLAGS, so options must come before that. */
static void add_jobserver_flags(const struct driver *driver, const char *flags) {
  const char *variables = strncmp(flags, "-- ", 3) == 0 ? flags : strstr(flags, " -- ");
  if (variables == NULL) variables = flags + strlen(flags);
  char *text;
  if (asprintf(&text, "%.*s -j --jobserver-auth=%d,%d%s%s", (int)(variables - flags), flags, driver->token_pipe[0], driver->token_pipe[1],
               variables[0] == '-' ? " " : "", variables) < 0)
    abort();
  setenv("MAKEFLAGS", text, 1);
  free(text);
}

static void set_environment(const struct driver *driver, const char *socket_name, const char *first) {
  char text[PATH_MAX + 64];
  struct stat status;
  const char *files = getenv("MAKEFILES"), *flags = getenv("MAKEFLAGS");
  fstat(driver->token_pipe[0], &status);
  snprintf(text, sizeof text, "%s:%lu", socket_name, (unsigned long)status.st_ino);
  setenv(RECIPE_SOCKET, text, 1);
  if (getcwd(text, sizeof text) != NULL) setenv(RECIPE_TOP, text, 1);
  setenv(RECIPE_MAKEFILES, files == NULL ? "" : files, 1);
  snprintf(text, sizeof text, "%s%s%s", first, files == NULL ? "" : " ", files == NULL ? "" : files);
  setenv("MAKEFILES", text, 1);
  add_jobserver_flags(driver, flags == NULL ? "" : flags);
}

/* Raises the limit on open files, because each running recipe line needs one. Saves the old limit in `before`, to restore for make. */
static void raise_file_limit(struct rlimit *before) {
  if (getrlimit(RLIMIT_NOFILE, before) != 0 || before->rlim_cur >= 2 * RUNNING_MOST) return;
  const rlim_t wanted = before->rlim_max < 2 * RUNNING_MOST ? before->rlim_max : 2 * RUNNING_MOST;
  setrlimit(RLIMIT_NOFILE, &(struct rlimit){wanted, before->rlim_max});
}

static void start_make(struct driver *driver, char **words, const sigset_t *before) {
  const pid_t parent = getpid();
  /* vfork is faster than fork, and the parent has nothing to do until make has started. */
  driver->make = vfork();
  if (driver->make != 0) return;
  prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (getppid() != parent) _exit(1);
  fcntl(driver->token_pipe[0], F_SETFD, 0);
  fcntl(driver->token_pipe[1], F_SETFD, 0);
  setrlimit(RLIMIT_NOFILE, &driver->files_before);
  sigprocmask(SIG_SETMASK, before, NULL);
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

static int serve(struct driver *driver) {
  static struct pollfd files[RUNNING_MOST + 3];
  int status = 0;
  for (;;) {
    files[0] = (struct pollfd){.fd = driver->signals, .events = POLLIN};
    files[1] = (struct pollfd){.fd = driver->listener, .events = POLLIN};
    files[2] = (struct pollfd){.fd = driver->agent, .events = POLLIN};
    const unsigned count = driver->running_count;
    for (unsigned i = 0; i < count; i++) files[3 + i] = (struct pollfd){.fd = driver->running[i].process, .events = POLLIN};
    if (poll(files, 3 + count, count > 0 && driver->running[0].process < 0 ? PROCESS_POLL_MS : -1) < 0) continue;
    if (files[1].revents != 0) {
      line_accept(driver);
      /* Poll again for finished recipe lines. The new line may depend on them, so its reply must list the directories that they changed. */
      if (count > 0) poll(files + 3, count, 0);
    }
    for (unsigned i = count; i-- > 0;)
      if (files[3 + i].fd >= 0 ? files[3 + i].revents != 0 : has_ended(driver->running[i].pid)) line_end(driver, i);
    if (files[2].revents != 0) view_read(driver);
    lines_answer(driver);
    adjust_tokens(driver);
    show(driver);
    if (files[0].revents != 0 && take_signal(driver, &status)) return status;
  }
}

/* Finds the recipe shell, mpmake/sh beside this program. Returns false if it is missing or its path is unsafe in a makefile. */
static bool shell_path(char *path, size_t size) {
  const ssize_t length = readlink("/proc/self/exe", path, size - 1);
  if (length < 0) return false;
  path[length] = '\0';
  char *slash = strrchr(path, '/');
  snprintf(slash, size - (size_t)(slash - path), "/mpmake/sh");
  return access(path, X_OK) == 0 && strpbrk(path, " \t$#\\'\"") == NULL;
}

/* Removes --architecture from the arguments and returns its value, or NULL. It may be shortened to --ar, because no option of make
 * starts with these letters. */
static const char *take_architecture(int *argc, char **argv) {
  const char *architecture = NULL;
  int kept = 1, at = 1;
  for (; at < *argc && strcmp(argv[at], "--") != 0; at++) {
    const char *word = argv[at];
    const size_t length = strcspn(word, "=");
    if (strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0) dprintf(STDOUT_FILENO, "%s\n", mpmake_help);
    if (length < 4 || strncmp(word, "--architecture", length) != 0) argv[kept++] = argv[at];
    else if (word[length] == '=') architecture = architecture_parse("mpmake", word + length + 1);
    else if (++at < *argc) architecture = architecture_parse("mpmake", argv[at]);
    else usage_fault("mpmake", "--architecture requires a value: amd64, arm64 or any");
  }
  while (at < *argc) argv[kept++] = argv[at++];
  argv[*argc = kept] = NULL;
  return architecture;
}

/* Runs mpmake itself on a node of the given architecture, because $(shell …) calls and local recipes need that architecture too. */
static int build_elsewhere(const char *architecture, char **argv) {
  if (getenv(RECIPE_SOCKET) != NULL) usage_fault("mpmake", "--architecture %s cannot be used in a recipe of another mpmake", architecture);
  size_t count = 0, kept = 0;
  while (environ[count] != NULL) count++;
  char **environment = must(calloc(count + 1, sizeof *environment));
  /* The mpmake on the node must use the node's own agent. */
  for (size_t i = 0; i < count; i++)
    if (strncmp(environ[i], "PROVISION_AGENT_SOCKET=", 23) != 0) environment[kept++] = environ[i];
  argv[0] = "mpmake";
  return run_command(&(struct run_options){.arguments = argv, .architecture = architecture, .environment = environment});
}

int mpmake_main(int argc, char **argv) {
  static struct driver driver;
  char shell[PATH_MAX], first[64], name[80];
  const char *architecture = take_architecture(&argc, argv);
  if (architecture_is_foreign(architecture)) return build_elsewhere(architecture, argv);
  const bool any_architecture = architecture != NULL && strcmp(architecture, "any") == 0;
  if (any_architecture) setenv(RECIPE_ANY_ARCHITECTURE, "1", 1);
  else if (architecture != NULL || getenv(RECIPE_SOCKET) == NULL) unsetenv(RECIPE_ANY_ARCHITECTURE);
  struct make_arguments arguments = make_arguments_read(argc, argv);
  const char *places = getenv("MPMAKE_SLOTS");
  arguments.words[0] = getenv("MPMAKE_MAKE") != NULL ? getenv("MPMAKE_MAKE") : "make";
  driver.slots.here = processors();
  driver.limit = arguments.jobs;
  /* Run plain make if there is nothing to distribute: with options such as -n or -j1, or inside another mpmake. */
  if (arguments.passive || driver.limit == 1 || getenv(RECIPE_SOCKET) != NULL) {
    argv[0] = arguments.words[0];
    become_make(argv);
  }
  driver.agent = places == NULL ? view_begin(any_architecture) : -1;
  if (places != NULL) driver.slots.away = (unsigned)strtoul(places, NULL, 10);
  if (!shell_path(shell, sizeof shell) || (driver.agent < 0 && driver.slots.away == 0)) {
    char jobs[16];
    snprintf(jobs, sizeof jobs, "-j%u", driver.limit > 0 ? driver.limit : driver.slots.here);
    memmove(arguments.words + 2, arguments.words + 1, (size_t)arguments.count * sizeof *arguments.words);
    arguments.words[1] = jobs;
    become_make(arguments.words);
  }
  raise_file_limit(&driver.files_before);
  if (pipe2(driver.token_pipe, O_CLOEXEC) != 0) abort();
  driver.listener = listen_for_lines(name, sizeof name);
  make_first_makefile(first, sizeof first, shell);
  set_environment(&driver, name, first);
  sigset_t taken, before;
  sigemptyset(&taken);
  sigaddset(&taken, SIGCHLD);
  for (size_t i = 0; i < 4; i++) sigaddset(&taken, (int[]){SIGINT, SIGTERM, SIGHUP, SIGQUIT}[i]);
  sigprocmask(SIG_BLOCK, &taken, &before);
  driver.signals = signalfd(-1, &taken, SFD_CLOEXEC);
  adjust_tokens(&driver);
  driver.began = now_seconds();
  driver.progress = isatty(STDERR_FILENO) && (arguments.silent || !isatty(STDOUT_FILENO));
  start_make(&driver, arguments.words, &before);
  const int status = serve(&driver);
  sum_up(&driver);
  if (WIFSIGNALED(status)) signals_die_by(WTERMSIG(status));
  return WEXITSTATUS(status);
}
