/*
 * The shell for mpmake's recipes. It asks mpmake where a recipe line may run, and runs it there.
 *
 * It relies on this behaviour, tested with GNU make 4.2.1 (EL 8), 4.3 (Debian 12) and 4.4.1 (Debian 13):
 * - `%: override SHELL := …` applies to recipe lines, but not to $(shell …) while a makefile is parsed. It overrides a SHELL from the
 *   makefile or the command line. A target-specific SHELL takes precedence, and such a target runs locally as usual.
 * - `%: .SHELLFLAGS = …` overrides the makefile's flags. mpmake.c recovers the original flags and SHELL through a target-specific
 *   assignment, to which patterns do not apply yet. They arrive here as `-ec --mpmake-shell /bin/bash -- LINE`.
 * - `%: export MPMAKE_TARGET = $@` passes any target name intact. In .SHELLFLAGS, make would interpret quotes in the name.
 * - $(shell …) inside a recipe also uses this shell. make 4.3 gives it make's own environment, without MPMAKE_TARGET. make 4.4.1 gives
 *   it the recipe's environment, including MAKELEVEL, but it can be recognized by its standard output: a pipe that make reads.
 * - Only lines with + or $(MAKE) have both ends of the jobserver pipe open, which identifies them. For this reason mpmake uses an
 *   anonymous pipe as the jobserver with make 4.4.1 too.
 * - make strips @, - and + from .ONESHELL recipes only if it knows the shell's name, so this program is named `sh`.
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

#include "../client/client.h"
#include "plain.h"
#include "recipe.h"

#define TRIES_AWAY 3

/* The exit status of a shell that cannot find a program. */
#define STATUS_NOT_FOUND 127

extern char **environ;

struct line {
  char **shell;  /* program and its first arguments */
  int shell_count;
  char **flags;  /* shell options that precede the script */
  int flag_count;
  const char *script, *target;
};

/* Parses FLAGS… --mpmake-shell SHELL… -- SCRIPT. Returns false if the arguments have another form. */
static bool take_apart(int argc, char **argv, struct line *line) {
  int at = 1;
  while (at < argc && strcmp(argv[at], "--mpmake-shell") != 0) at++;
  int end = at + 1;
  while (end < argc && strcmp(argv[end], "--") != 0) end++;
  if (end + 2 != argc || end == at + 1) return false;
  *line = (struct line){.shell = argv + at + 1, .shell_count = end - at - 1, .flags = argv + 1, .flag_count = at - 1, .script = argv[argc - 1]};
  return true;
}

static bool has_usual_shell(const struct line *line) {
  return line->shell_count == 1 && strcmp(line->shell[0], "/bin/sh") == 0 && line->flag_count == 1 && (strcmp(line->flags[0], "-c") == 0 || strcmp(line->flags[0], "-ec") == 0);
}

/* Returns the argv that make would execute: the shell, or the program itself if the line needs no shell. */
static char **words_of(const struct line *line) {
  char **words = has_usual_shell(line) ? plain_words(line->script) : NULL;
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

/* Returns true if the parent (make) reads this process's standard output through a pipe, which identifies a $(shell …) call. */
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
    /* The mode of the /proc symlink shows how the file was opened: r-x is the read end. */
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

/* Returns true if make has passed its jobserver pipe to this recipe line, which it does only for lines that run make recursively. */
static bool has_jobserver(unsigned long inode) {
  const char *flags = getenv("MAKEFLAGS");
  int from, to;
  const char *last = NULL;
  for (const char *at = flags; at != NULL && (at = strstr(at, "--jobserver-auth=")) != NULL; at++) last = at;
  return last != NULL && sscanf(last, "--jobserver-auth=%d,%d", &from, &to) == 2 && from >= 0 && is_pipe(from, inode) && is_pipe(to, inode);
}

/* Connects to mpmake. Returns -1 if mpmake has exited. */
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

/* Asks mpmake where to run the line. Returns the answer byte followed by the changed directories, or ANSWER_HERE if mpmake is gone. */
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

/* Runs a recipe line in a child process and forwards make's signals to it. The line runs locally if `options` is NULL. */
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

/* Returns true if a program is installed on this machine. Returns false for a relative path, because the build creates such programs. */
static bool is_installed(const char *program) {
  if (strchr(program, '/') != NULL) return program[0] == '/' && access(program, X_OK) == 0;
  char file[PATH_MAX];
  for (const char *at = getenv("PATH"); at != NULL && *at != '\0'; at += strcspn(at, ":"), at += *at == ':') {
    snprintf(file, sizeof file, "%.*s/%s", (int)strcspn(at, ":"), at, program);
    if (access(file, X_OK) == 0) return true;
  }
  return false;
}

/* Lists the programs that the remote node must have in the environment variable RECIPE_PROGRAMS. A command that is not installed on this
 * machine is omitted, because it may be a shell builtin. */
static void name_programs(const struct recipe *recipe) {
  char all[sizeof recipe->programs], installed[sizeof recipe->programs] = "";
  strcpy(all, recipe->programs);
  for (const char *program = strtok(all, "\n"); program != NULL; program = strtok(NULL, "\n"))
    if (is_installed(program)) strcat(strcat(installed, program), "\n");
  setenv(RECIPE_PROGRAMS, installed, 1);
}

/* Returns true if this node lacks a program that the recipe line needs. This is checked in advance, because a pipeline or `||` in the
 * line could hide the "not found" error. */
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

/* --- On the home node ---------------------------------------------------------------------------------------------- */

/* Removes from the environment the descriptor numbers and paths that are valid only on this machine. Also removes -j from MAKEFLAGS,
 * because a make on another node has no jobserver to limit its jobs. */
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

/* Deletes the target if a failed remote attempt created or changed it, as make does. Returns false if it cannot be deleted. */
static bool undo(const char *target, bool was_there, const struct stat *before) {
  struct stat now;
  if (stat(target, &now) != 0 || !S_ISREG(now.st_mode)) return true;
  if (!was_there) return unlink(target) == 0;
  const bool same = now.st_ino == before->st_ino && now.st_size == before->st_size && now.st_mtim.tv_sec == before->st_mtim.tv_sec && now.st_mtim.tv_nsec == before->st_mtim.tv_nsec;
  /* Deleting is safe because the retry recreates the whole target. Recipe lines that edit a file in place never run remotely. */
  return same || unlink(target) == 0;
}

/* Runs the recipe line on another node and exits with its status. Returns only if the node lacks a program that the line needs. */
static void run_away(const struct line *line, const struct recipe *recipe, const char *news) {
  const char *there = getenv(RECIPE_NODE_SHELL);
  char *before[8];
  int count = 0, status = 0;
  before[count++] = there == NULL ? "/usr/lib/provision/mpmake/sh" : strdup(there);
  before[count++] = "--mpmake-node";
  before[count++] = (char *)line->target;
  before[count++] = (char *)news;
  /* Build the arguments in the same form that make uses, so that the shell on the node can parse them with take_apart. */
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
  /* Use shared memory, so that the child process can report that the remote node failed. */
  struct run_loss *loss = mmap(NULL, sizeof *loss, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (loss == MAP_FAILED) abort();
  /* Remote recipes get no stdin, because mexec reads ahead and would take input that is meant for another recipe. */
  const struct run_options options = {.arguments = words, .architecture = architecture, .target = line->target, .command = recipe->command, .loss = loss, .recipe = true, .no_stdin = true};
  for (int tries = 0; tries < TRIES_AWAY; tries++) {
    status = run_and_wait(NULL, &options);
    if (loss->declined) break;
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
  if (has_usual_shell(&line) && does_nothing(line.script)) return 0;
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
    /* Copy the socket name, because run_away removes its variable from the environment. */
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
