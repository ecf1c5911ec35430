/* Finds the inherited descriptors above 2 that a command can be using. A job on another node gets only 0, 1 and 2. */
#define _GNU_SOURCE
#include <ctype.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ties.h"

/* A POSIX shell can redirect no higher descriptor, so a program cannot expect one unless it is given its number. */
#define MAX_REDIRECTED 9

#define PROC_BYTES 512

static const char *const jobserver_variables[] = {"MAKEFLAGS", "CARGO_MAKEFLAGS"};

/* The descriptors that mexec has opened itself are closed on exec. */
static bool is_inherited(long file) { return file > STDERR_FILENO && file <= INT_MAX && fcntl((int)file, F_GETFD) == 0; }

int descriptor_in_path(const char *text) {
  static const char *const directories[] = {"/dev/fd/", "/proc/self/fd/"};
  for (size_t i = 0; i < sizeof directories / sizeof *directories; i++)
    for (const char *at = text; (at = strstr(at, directories[i])) != NULL;) {
      at += strlen(directories[i]);
      const long file = strtol(at, NULL, 10);
      if (is_inherited(file)) return (int)file;
    }
  return -1;
}

/* Returns the value of make's last jobserver option in a variable: "READ,WRITE" or "fifo:PATH". */
static const char *jobserver_in(const struct ties *ties, const char *variable) {
  const char *value = NULL;
  for (const char *at = script_variable(&ties->script, variable); at != NULL && (at = strstr(at, "--jobserver-")) != NULL; at++)
    if (strncmp(at, "--jobserver-auth=", 17) == 0 || strncmp(at, "--jobserver-fds=", 16) == 0) value = strchr(at, '=') + 1;
  return value;
}

static bool is_of_jobserver(const struct ties *ties, int file) {
  struct stat status;
  if (fstat(file, &status) != 0 || !S_ISFIFO(status.st_mode)) return false;
  for (size_t i = 0; i < sizeof jobserver_variables / sizeof *jobserver_variables; i++) {
    const char *value = jobserver_in(ties, jobserver_variables[i]);
    int ends[2];
    if (value != NULL && sscanf(value, "%d,%d", &ends[0], &ends[1]) == 2 && (file == ends[0] || file == ends[1])) return true;
  }
  return false;
}

/* Reads the start of a file in /proc. The text is empty if that fails. */
static void read_proc(const char *format, int number, char text[PROC_BYTES]) {
  char path[64];
  snprintf(path, sizeof path, format, number);
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  const ssize_t length = file < 0 ? 0 : read(file, text, PROC_BYTES - 1);
  if (file >= 0) close(file);
  text[length > 0 ? length : 0] = '\0';
}

/* Scripts that run under flock(1) inherit its descriptor. mexec keeps that open until the job ends. */
static bool holds_lock(int file) {
  char text[PROC_BYTES];
  read_proc("/proc/self/fdinfo/%d", file, text);
  return strstr(text, "FLOCK") != NULL;
}

/* Returns whether the descriptor comes from the program that started this session, such as a terminal emulator. */
static bool is_leaked(int file, const struct stat *status) {
  char path[64], text[PROC_BYTES];
  read_proc("/proc/%d/stat", (int)getsid(0), text);
  int parent;
  struct stat theirs;
  if (strrchr(text, ')') == NULL || sscanf(strrchr(text, ')'), ") %*c %d", &parent) != 1 || getsid(0) == getpid()) return false;
  snprintf(path, sizeof path, "/proc/%d/fd/%d", parent, file);
  return stat(path, &theirs) == 0 && theirs.st_dev == status->st_dev && theirs.st_ino == status->st_ino;
}

static void tie_descriptor(struct ties *ties, int file) {
  if (!is_of_jobserver(ties, file)) tie_stay(ties, "descriptor %d is open only on this machine", file);
}

void tie_descriptor_number(struct ties *ties, const char *text) {
  char *end;
  const long file = strtol(text, &end, 10);
  if (isdigit((unsigned char)text[0]) && *end == '\0' && is_inherited(file)) tie_descriptor(ties, (int)file);
}

void tie_descriptors(struct ties *ties) {
  struct stat status;
  /* Terminals and desktops leak devices and sockets, which therefore count only if the command names them. */
  for (int file = STDERR_FILENO + 1; file <= MAX_REDIRECTED; file++) {
    if (!is_inherited(file) || fstat(file, &status) != 0 || !(S_ISREG(status.st_mode) || S_ISFIFO(status.st_mode))) continue;
    if (!is_leaked(file, &status) && !holds_lock(file)) tie_descriptor(ties, file);
  }
  /* Compilers inherit a jobserver too, but work alike without it. */
  for (size_t i = 0; ties->uses_jobserver && i < sizeof jobserver_variables / sizeof *jobserver_variables; i++) {
    const char *value = jobserver_in(ties, jobserver_variables[i]);
    if (value != NULL && (strncmp(value, "fifo:", 5) == 0 || is_inherited(atoi(value))))
      tie_stay(ties, "the command uses the jobserver of a make on this machine");
  }
}
