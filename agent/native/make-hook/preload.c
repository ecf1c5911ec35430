/*
 * Preloaded into GNU make. It hands each program that make starts to mpsh/mpsh.c, which decides where it runs. make has chosen the shell,
 * its flags and the arguments by then, so SHELL, .SHELLFLAGS, .ONESHELL and .POSIX work as they always do. make 4.2.1 to 4.4.1 start
 * programs only with posix_spawn and execvp.
 *
 * With mpmake --run, it does the same in Ninja and cargo, which start their steps with those two functions as well.
 *
 * The programs between two makes, such as a shell, load this library too. It does nothing in them. It is linked without the C library,
 * so that it loads with any version of it.
 */
#undef _FORTIFY_SOURCE
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/resource.h>

#include "../mpsh/line.h"
#include "swap-jobserver.h"

#pragma weak dlsym

/* Ninja needs a descriptor for each step, and fewer than this many others. */
#define NINJA_OWN_FILES 32

/* GNU make exports this function, unless it was built without the `load` directive. */
extern void gmk_eval(void) __attribute__((weak));

static struct build_setup setup;
static char build[PROC_PATH_BYTES + 16];
/* The PID of the build tool; 0 in any other program. */
static pid_t make_pid;
static const char *line_mode;

/* AddressSanitizer otherwise refuses to start a program in which another library is preloaded. */
const char *__asan_default_options(void) { return "verify_asan_link_order=0"; }

static char **variable(const char *name) {
  const size_t length = strlen(name);
  for (char **entry = environ; *entry != NULL; entry++)
    if (strncmp(*entry, name, length) == 0 && (*entry)[length] == '=') return entry;
  return NULL;
}

static void remove_variable(char **entry) {
  for (; *entry != NULL; entry++) entry[0] = entry[1];
}

static bool read_setup(const char *value) {
  if (strlen(value) >= sizeof build) return false;
  char path[sizeof build];
  strcpy(build, value);
  *strchrnul(strcpy(path, value), ':') = '\0';
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return false;
  const bool complete = read(file, &setup, sizeof setup) == sizeof setup;
  close(file);
  return complete;
}

static void hide_library(void) {
  char **entry = variable("LD_PRELOAD");
  char *own = entry == NULL ? NULL : strstr(*entry, setup.library);
  if (own == NULL) return;
  const char *rest = own + strlen(setup.library);
  if (own[-1] == '=' && *rest == '\0') remove_variable(entry);
  else memmove(own - (own[-1] == ':'), rest, strlen(rest) + 1);
}

/* Puts mpmake's makefile first in MAKEFILES, and removes the variable at `own`. make reads the array that it was started with, so the
 * entries are changed in place. */
static void add_makefile(char **own) {
  char **entry = variable("MAKEFILES");
  const char *before = entry == NULL ? "" : strchr(*entry, '=') + 1;
  char *text = malloc(sizeof "MAKEFILES= " + sizeof setup.makefile + strlen(before));
  if (text == NULL) abort();
  strcpy(stpcpy(stpcpy(stpcpy(text, "MAKEFILES="), setup.makefile), " "), before);
  *(entry == NULL ? own : entry) = text;
  if (entry != NULL) remove_variable(own);
}

/* Restarts Ninja with -j, unless it has that option. Before 1.13, Ninja cannot use a jobserver. */
static void set_ninja_jobs(int argc, char **argv) {
  char *words[argc + 2], option[16];
  struct rlimit files;
  unsigned jobs = setup.tool_jobs;
  for (int i = 1; i < argc; i++)
    if (strncmp(argv[i], "-j", 2) == 0) return;
  if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < jobs + NINJA_OWN_FILES) jobs = files.rlim_cur > NINJA_OWN_FILES ? (unsigned)files.rlim_cur - NINJA_OWN_FILES : 1;
  snprintf(option, sizeof option, "-j%u", jobs);
  memcpy(words + 1, argv, (size_t)(argc + 1) * sizeof *words);
  words[0] = argv[0];
  words[1] = option;
  execve((const char *)getauxval(AT_EXECFN), words, environ);
}

/* Python and Node.js close inherited descriptors in the programs that they start. cargo would then silently use only the local CPUs. */
static void reopen_jobserver(void) {
  const int *ends = setup.jobserver;
  if (ends[0] < 0 || syscall(SYS_fcntl, ends[0], F_GETFD) >= 0 || syscall(SYS_fcntl, ends[1], F_GETFD) >= 0) return;
  for (int end = 0; end < 2; end++) {
    const int file = open(setup.local.path, end == 0 ? O_RDONLY : O_WRONLY);
    if (file < 0 || file == ends[end]) continue;
    dup2(file, ends[end]);
    close(file);
  }
}

/* glibc passes the program's arguments to a constructor. */
__attribute__((constructor)) static void join_build(int argc, char **argv) {
  const char *name = program_invocation_short_name;
  const bool is_make = gmk_eval != NULL || strcmp(name, "make") == 0 || strcmp(name, "gmake") == 0;
  const bool is_ninja = strcmp(name, "ninja") == 0 || strcmp(name, "ninja-build") == 0;
  if (!is_make && !is_ninja && strcmp(name, "cargo") != 0) return;
  char **own = variable(BUILD_VARIABLE);
  if (own == NULL || !read_setup(strchr(*own, '=') + 1) || (!is_make && setup.tool_jobs == 0)) return;
  if (is_ninja) set_ninja_jobs(argc, argv);
  if (is_make) add_makefile(own);
  else remove_variable(own);
  hide_library();
  if (!is_make && !is_ninja) reopen_jobserver();
  /* Without O_CLOEXEC, make 4.3 leaves an inherited jobserver open in every line until it has run a recursive one. */
  if (!is_ninja) swap_jobserver(&setup, &setup.local, &setup.cluster, is_make ? O_CLOEXEC : 0);
  line_mode = is_make ? LINE_MODE : STEP_MODE;
  make_pid = getpid();
}

static size_t count_words(char *const *words) {
  size_t count = 0;
  while (words[count] != NULL) count++;
  return count;
}

/* A make that a recipe has left in the background can outlive mpmake, and then continues by itself. */
static bool is_in_build(void) { return make_pid != 0 && access(setup.program, X_OK) == 0; }

/* With --run, a tool outlives mpmake if a program such as cmake is between them. Its steps then fail, because it would start as many on
 * this machine as the cluster has slots. */
static char *const refusal[] = {"/bin/sh", "-c", "echo '" ABANDONED_MESSAGE "' >&2; exit 1", NULL};

static bool refuses_steps(void) { return make_pid != 0 && setup.tool_jobs != 0; }

static void wrap(char **words, const char *mode, const char *file, char *const *arguments) {
  const char *const first[LINE_ARGUMENTS] = {"sh", mode, build, program_invocation_short_name, file};
  memcpy(words, first, sizeof first);
  memcpy(words + LINE_ARGUMENTS, arguments, (count_words(arguments) + 1) * sizeof *words);
}

int posix_spawn(pid_t *pid, const char *file, const posix_spawn_file_actions_t *actions, const posix_spawnattr_t *attributes, char *const arguments[], char *const environment[]) {
  /* Before glibc 2.34, only programs that link libdl have dlsym. posix_spawnp does the same for a path with a slash. */
  __typeof__(posix_spawn) *spawn = dlsym != NULL ? (__typeof__(posix_spawn) *)dlsym(RTLD_NEXT, "posix_spawn") : posix_spawnp;
  if (!is_in_build()) return refuses_steps() ? spawn(pid, refusal[0], actions, attributes, refusal, environment) : spawn(pid, file, actions, attributes, arguments, environment);
  char *words[LINE_ARGUMENTS + count_words(arguments) + 1];
  wrap(words, line_mode, file, arguments);
  return spawn(pid, setup.program, actions, attributes, words, environment);
}

/* make calls this after vfork, so it must not allocate memory. It also calls it without a fork, to restart after remaking a makefile. */
int execvp(const char *file, char *const arguments[]) {
  if (!is_in_build()) return refuses_steps() ? execve(refusal[0], refusal, environ) : execvpe(file, arguments, environ);
  char *words[LINE_ARGUMENTS + count_words(arguments) + 1];
  wrap(words, getpid() == make_pid ? RESTART_MODE : line_mode, file, arguments);
  return execve(setup.program, words, environ);
}
