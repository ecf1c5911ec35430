/*
 * The shell of mpmake's recipes: asks mpmake where a line may run, and runs it there.
 *
 * Tried with GNU make 4.2.1 (EL 8), 4.3 (Debian 12) and 4.4.1 (Debian 13):
 * - `%: override SHELL := …` gives us the lines of recipes and no $(shell …) of a makefile that is being read. It goes before a makefile's own
 *   SHELL and one of the command line; a target's own SHELL goes before it, and such a target then runs here as always.
 * - `%: .SHELLFLAGS = …` goes before the makefile's own flags. Those and its SHELL, which we hide, are read by an assignment to a variable of
 *   a target that has no pattern yet (see mpmake.c), and come as `-ec --mpmake-shell /bin/bash -- LINE`.
 * - `%: export MPMAKE_TARGET = $@` gives the target's name, whatever characters it has; within .SHELLFLAGS make would take quotes apart.
 * - $(shell …) within a recipe comes here too. 4.3 gives it make's own environment, so it has no MPMAKE_TARGET. 4.4.1 gives it that of the
 *   recipe, MAKELEVEL and all; but its standard output is a pipe whose other end make has.
 * - Lines with + or $(MAKE) are recognized by the jobserver: both ends of its pipe are open in them and in no other line. So the jobserver is a pipe
 *   with 4.4.1 too, as mpmake makes it.
 * - make wants a shell by a name it knows to take @, - and + out of .ONESHELL recipes: we are called `sh`.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client.h"
#include "plain.h"
#include "recipe.h"

#define TRIES_AWAY 3

/* The exit status of a shell that cannot find a program. */
#define STATUS_NOT_FOUND 127

extern char **environ;

struct line {
  char **shell;  /* program and its first arguments */
  int shell_count;
  char **flags;  /* of the shell, before the script */
  int flag_count;
  const char *script, *target;
};

/* FLAGS… --mpmake-shell SHELL… -- SCRIPT. False for anything else. */
static bool take_apart(int argc, char **argv, struct line *line) {
  int at = 1;
  while (at < argc && strcmp(argv[at], "--mpmake-shell") != 0) at++;
  int end = at + 1;
  while (end < argc && strcmp(argv[end], "--") != 0) end++;
  if (end + 2 != argc || end == at + 1) return false;
  *line = (struct line){.shell = argv + at + 1, .shell_count = end - at - 1, .flags = argv + 1, .flag_count = at - 1, .script = argv[argc - 1]};
  return true;
}

/* What make would start: the shell, or for a line that needs none its program. */
static char **words_of(const struct line *line) {
  const bool usual = line->shell_count == 1 && strcmp(line->shell[0], "/bin/sh") == 0 && line->flag_count == 1 && (strcmp(line->flags[0], "-c") == 0 || strcmp(line->flags[0], "-ec") == 0);
  char **words = usual ? plain_words(line->script) : NULL;
  if (words != NULL) return words;
  words = calloc((size_t)(line->shell_count + line->flag_count + 2), sizeof *words);
  if (words == NULL) abort();
  int count = 0;
  for (int i = 0; i < line->shell_count; i++) words[count++] = line->shell[i];
  for (int i = 0; i < line->flag_count; i++) words[count++] = line->flags[i];
  words[count] = (char *)line->script;
  return words;
}

static _Noreturn void become(char **words) {
  execvp(words[0], words);
  fprintf(stderr, "make: %s: %s\n", words[0], strerror(errno));
  _exit(127);
}

static _Noreturn void run_here(const struct line *line) { become(words_of(line)); }

/* True where our standard output is a pipe that our parent reads: it is make, and this $(shell …). */
static bool is_read_by_parent(void) {
  struct stat ours, theirs;
  char path[64];
  if (fstat(STDOUT_FILENO, &ours) != 0 || !S_ISFIFO(ours.st_mode)) return false;
  snprintf(path, sizeof path, "/proc/%d/fd", getppid());
  DIR *files = opendir(path);
  if (files == NULL) return false;
  bool found = false;
  for (struct dirent *entry; !found && (entry = readdir(files)) != NULL;) {
    if (fstatat(dirfd(files), entry->d_name, &theirs, 0) != 0 || theirs.st_ino != ours.st_ino || theirs.st_dev != ours.st_dev) continue;
    /* The link's own mode says how it is open: r-x for a reading end. */
    struct stat link;
    found = fstatat(dirfd(files), entry->d_name, &link, AT_SYMLINK_NOFOLLOW) == 0 && (link.st_mode & S_IWUSR) == 0;
  }
  closedir(files);
  return found;
}

static bool is_pipe(int file, unsigned long inode) {
  struct stat status;
  return fstat(file, &status) == 0 && S_ISFIFO(status.st_mode) && status.st_ino == inode;
}

/* Whether make has given this line the jobserver. */
static bool has_jobserver(unsigned long inode) {
  const char *flags = getenv("MAKEFLAGS");
  int from, to;
  const char *last = NULL;
  for (const char *at = flags; at != NULL && (at = strstr(at, "--jobserver-auth=")) != NULL; at++) last = at;
  return last != NULL && sscanf(last, "--jobserver-auth=%d,%d", &from, &to) == 2 && from >= 0 && is_pipe(from, inode) && is_pipe(to, inode);
}

/* Connects to mpmake. -1 where it has gone. */
static int connect_driver(const char *name) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  const size_t length = strcspn(name, ":");
  if (length + 1 > sizeof address.sun_path) return -1;
  memcpy(address.sun_path + 1, name, length);
  const int file = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
  if (file >= 0 && connect(file, (struct sockaddr *)&address, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + length)) == 0) return file;
  if (file >= 0) close(file);
  return -1;
}

/* mpmake's answer, with the news behind it; here where it has gone, as make would. */
static const char *ask(const char *name, const struct recipe *recipe, const struct line *line, bool again) {
  static struct recipe_question question;
  static char answer[NEWS_BYTES + 1];
  answer[0] = ANSWER_HERE;
  question.again = again;
  question.place = (uint8_t)recipe->place;
  question.held = getenv(RECIPE_HELD) != NULL;
  snprintf(question.command, sizeof question.command, "%s", recipe->command);
  snprintf(question.target, sizeof question.target, "%.127s", line->target);
  const size_t length = offsetof(struct recipe_question, touched) + coherence_touched(question.touched, sizeof question.touched, line->target, line->script);
  const int file = connect_driver(name);
  if (file < 0) return answer;
  if (send(file, &question, length, MSG_NOSIGNAL) == (ssize_t)length && recipe->place != RECIPE_AT_ONCE) {
    ssize_t got;
    while ((got = recv(file, answer, sizeof answer - 1, 0)) < 0 && errno == EINTR) {}
    answer[got > 0 ? got : 1] = '\0';
  }
  close(file);
  return answer;
}

static void end_as(int status) {
  if (WIFSIGNALED(status)) {
    const struct rlimit none = {0, 0};
    setrlimit(RLIMIT_CORE, &none);
    signal(WTERMSIG(status), SIG_DFL);
    raise(WTERMSIG(status));
  }
  _exit(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
}

static volatile pid_t waited_for;

static void pass_on(int number) {
  if (waited_for > 0) kill(waited_for, number);
}

/* Make ends the process it has started, which is this one. `options`: to run elsewhere; NULL: here. */
static int run_and_wait(char **words, const struct run_options *options) {
  static const int passed[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
  struct sigaction action = {.sa_handler = pass_on}, before[4];
  int status = 0;
  sigset_t set, unset;
  sigemptyset(&set);
  for (int i = 0; i < 4; i++) sigaddset(&set, passed[i]);
  sigprocmask(SIG_BLOCK, &set, &unset);
  const pid_t child = fork();
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    sigprocmask(SIG_SETMASK, &unset, NULL);
    if (options == NULL) become(words);
    exit(run_command(options));
  }
  if (child < 0) return W_EXITCODE(126, 0);
  waited_for = child;
  for (int i = 0; i < 4; i++) {
    sigaction(passed[i], NULL, &before[i]);
    if (before[i].sa_handler != SIG_IGN) sigaction(passed[i], &action, NULL);
  }
  sigprocmask(SIG_SETMASK, &unset, NULL);
  while (waitpid(child, &status, 0) < 0 && errno == EINTR) {}
  return status;
}

/* Whether a program is installed on this machine. A relative path is part of the build, which may not have made it yet. */
static bool is_installed(const char *program) {
  if (strchr(program, '/') != NULL) return program[0] == '/' && access(program, X_OK) == 0;
  char file[PATH_MAX];
  for (const char *at = getenv("PATH"); at != NULL && *at != '\0'; at += strcspn(at, ":"), at += *at == ':') {
    snprintf(file, sizeof file, "%.*s/%s", (int)strcspn(at, ":"), at, program);
    if (access(file, X_OK) == 0) return true;
  }
  return false;
}

/* Tells the node which of the line's programs exist here. Other words may be builtins or functions of the shell. */
static void name_programs(const struct recipe *recipe) {
  char all[sizeof recipe->programs], installed[sizeof recipe->programs] = "";
  strcpy(all, recipe->programs);
  for (const char *program = strtok(all, "\n"); program != NULL; program = strtok(NULL, "\n"))
    if (is_installed(program)) strcat(strcat(installed, program), "\n");
  setenv(RECIPE_PROGRAMS, installed, 1);
}

/* Checked before the line runs, because a pipeline or `||` would hide the failure. */
static bool lacks_program(void) {
  char *programs = getenv(RECIPE_PROGRAMS);
  for (const char *program = programs == NULL ? NULL : strtok(programs, "\n"); program != NULL; program = strtok(NULL, "\n"))
    if (!is_installed(program)) return true;
  unsetenv(RECIPE_PROGRAMS);
  return false;
}

/* --- On the other node: sh --mpmake-node TARGET NEWS FLAGS… --mpmake-shell SHELL… -- SCRIPT -------------------------- */

static int run_on_node(int argc, char **argv) {
  struct line line;
  if (argc < 4 || !take_apart(argc - 3, argv + 3, &line)) {
    fputs("sh: this shell is internal to mpmake; do not run it directly\n", stderr);
    return 2;
  }
  coherence_before(argv[2], line.script, argv[3]);
  if (lacks_program()) return STATUS_NOT_FOUND;
  const int status = run_and_wait(words_of(&line), NULL);
  coherence_after_there(argv[2], line.script);
  end_as(status);
  return 0;
}

/* --- Here ---------------------------------------------------------------------------------------------------------- */

/* Numbers of descriptors and files of one machine are nothing for another. Without the jobserver `-j` alone would let a make begin all at once. */
static void clean_environment(void) {
  const char *flags = getenv("MAKEFLAGS"), *files = getenv(RECIPE_MAKEFILES);
  if (flags != NULL) {
    char *kept = calloc(1, strlen(flags) + 1), *to = kept;
    if (kept == NULL) abort();
    const char *variables = strstr(flags, " -- ");
    for (const char *at = flags; *at != '\0';) {
      const bool is_option = variables == NULL || at < variables;
      if (is_option && (strncmp(at, " -j", 3) == 0 || strncmp(at, " --jobserver-auth=", 18) == 0)) at += 1 + strcspn(at + 1, " ");
      else *to++ = *at++;
    }
    setenv("MAKEFLAGS", kept, 1);
  }
  if (files != NULL && *files != '\0') setenv("MAKEFILES", files, 1);
  else unsetenv("MAKEFILES");
  unsetenv(RECIPE_SOCKET);
  unsetenv(RECIPE_MAKEFILES);
  unsetenv(RECIPE_HELD);
  unsetenv(RECIPE_TOP);
  unsetenv(RECIPE_ANY_ARCHITECTURE);
  unsetenv(RECIPE_NODE_SHELL);
}

/* What the line has made of the target is taken away, as make itself does with a recipe that was broken off. */
static bool undo(const char *target, bool was_there, const struct stat *before) {
  struct stat now;
  if (stat(target, &now) != 0 || !S_ISREG(now.st_mode)) return true;
  if (!was_there) return unlink(target) == 0;
  const bool same = now.st_ino == before->st_ino && now.st_size == before->st_size && now.st_mtim.tv_sec == before->st_mtim.tv_sec && now.st_mtim.tv_nsec == before->st_mtim.tv_nsec;
  /* Lines that add to what was there never leave home, so this one rewrites it. */
  return same || unlink(target) == 0;
}

/* Returns only if the node lacks a program that the line needs. */
static void run_away(const struct line *line, const struct recipe *recipe, const char *news) {
  const char *there = getenv(RECIPE_NODE_SHELL);
  char *before[8];
  int count = 0, status = 0;
  before[count++] = there == NULL ? "/usr/lib/provision/mpmake/sh" : strdup(there);
  before[count++] = "--mpmake-node";
  before[count++] = (char *)line->target;
  before[count++] = (char *)news;
  /* The other end takes the words apart as we did. */
  char **words = calloc((size_t)(count + line->flag_count + line->shell_count + 4), sizeof *words);
  if (words == NULL) abort();
  int at = 0;
  for (int i = 0; i < count; i++) words[at++] = before[i];
  for (int i = 0; i < line->flag_count; i++) words[at++] = line->flags[i];
  words[at++] = "--mpmake-shell";
  for (int i = 0; i < line->shell_count; i++) words[at++] = line->shell[i];
  words[at++] = "--";
  words[at] = (char *)line->script;
  struct stat seen;
  const bool was_there = stat(line->target, &seen) == 0;
  const char *architecture = getenv(RECIPE_ANY_ARCHITECTURE) == NULL ? NULL : "any";
  clean_environment();
  name_programs(recipe);
  /* The child tells of it. */
  struct run_loss *loss = mmap(NULL, sizeof *loss, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (loss == MAP_FAILED) abort();
  /* Which of many recipes has it nobody knows, and mexec would take more of it than the line reads. */
  const struct run_options options = {.arguments = words, .architecture = architecture, .target = line->target, .command = recipe->command, .loss = loss, .recipe = true, .no_stdin = true};
  for (int tries = 0; tries < TRIES_AWAY; tries++) {
    status = run_and_wait(NULL, &options);
    coherence_after_here(line->target, line->script);
    if (!loss->lost && !(WIFEXITED(status) && WEXITSTATUS(status) == STATUS_NOT_FOUND)) end_as(status);
    if (!undo(line->target, was_there, &seen)) end_as(status);
    if (!loss->lost) return;
    fprintf(stderr, "mpmake: retrying %s because its remote job was lost\n", line->target);
  }
  run_here(line);
}

int mpsh_main(int argc, char **argv) {
  struct line line;
  if (argc > 1 && strcmp(argv[1], "--mpmake-node") == 0) return run_on_node(argc, argv);
  if (!take_apart(argc, argv, &line)) {
    argv[0] = "/bin/sh";
    become(argv);
  }
  const char *name = getenv(RECIPE_SOCKET), *target = getenv(RECIPE_TARGET);
  if (target != NULL && strcmp(target, RECIPE_FIRST_TARGET) == 0) return 0;
  if (name == NULL || target == NULL) run_here(&line);
  line.target = strdup(target);
  if (line.target == NULL) abort();
  unsetenv(RECIPE_TARGET);
  const char *inode = strchr(name, ':');
  if (is_read_by_parent()) run_here(&line);
  struct recipe recipe = recipe_judge(line.script, line.target, getenv(RECIPE_HOME), getenv(RECIPE_TOP));
  if (has_jobserver(strtoul(inode == NULL ? "0" : inode + 1, NULL, 10))) recipe.place = RECIPE_AT_ONCE;
  const char *answer = ask(name, &recipe, &line, false);
  if (answer[0] == ANSWER_AWAY) {
    /* run_away removes it from the environment. */
    name = strdup(name);
    if (name == NULL) abort();
    run_away(&line, &recipe, answer + 1);
    unsetenv(RECIPE_PROGRAMS);
    recipe.place = RECIPE_HERE;
    answer = ask(name, &recipe, &line, true);
  }
  if (recipe.place != RECIPE_AT_ONCE) setenv(RECIPE_HELD, "1", 1);
  coherence_before(line.target, line.script, answer + 1);
  run_here(&line);
}
