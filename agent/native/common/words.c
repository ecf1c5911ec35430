#define _GNU_SOURCE
#include "words.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

static const char shells[] = "sh bash dash ash ksh zsh";
static const char launchers[] = "env nice nohup timeout time xargs stdbuf setsid flock ionice taskset chrt prlimit setpriv busybox";
/* tar and the compressors are not listed, because their output changes between versions. */
static const char plain_utilities[] =
    "[ arch awk base32 base64 basename cat chgrp chmod chown cksum cmp comm cp csplit cut date dd df diff dirname du echo egrep expand "
    "expr factor false fgrep fmt fold getconf grep groups gunzip head hostname id install join kill link ln logname ls md5sum mkdir "
    "mkfifo mktemp mv nl nproc od paste pr printenv printf pwd readlink realpath rm rmdir sed seq sha1sum sha256sum sha512sum shuf sleep sort "
    "split stat stty sync tac tail tee test touch tr true truncate tsort tty uname unexpand uniq unlink uptime wc which whoami yes zcat";

bool is_listed(const char *list, const char *word) {
  const size_t length = strlen(word);
  while (*list != '\0') {
    const size_t size = strcspn(list, " ");
    if (size == length && memcmp(list, word, size) == 0) return true;
    if (list[size - 1] == '*' && strncmp(list, word, size - 1) == 0) return true;
    if (list[0] == '*' && length >= size - 1 && memcmp(list + 1, word + length - (size - 1), size - 1) == 0) return true;
    list += size + (list[size] == ' ');
  }
  return false;
}

bool is_one_of(char character, const char *set) { return character != '\0' && strchr(set, character) != NULL; }

const char *last_part(const char *path) {
  const char *slash = strrchr(path, '/');
  return slash == NULL ? path : slash + 1;
}

bool join_path(const char *directory, const char *text, char path[PATH_MAX]) {
  if (text[0] == '/') return snprintf(path, PATH_MAX, "%s", text) < PATH_MAX;
  const bool needs_slash = text[0] != '\0' && strcmp(directory, "/") != 0;
  return snprintf(path, PATH_MAX, "%s%s%s", directory, needs_slash ? "/" : "", text) < PATH_MAX;
}

bool is_of_distribution(const char *path) {
  return is_listed("/ /usr /usr/* /lib /lib/* /lib64 /lib64/* /bin /sbin /etc", path) && !is_listed("/usr/local/*", path);
}

bool is_system_directory(const char *path) { return is_listed("/usr/bin /bin /usr/sbin /sbin", path); }

size_t name_length(const char *text) {
  size_t length = 0;
  while (isalnum((unsigned char)text[length]) || text[length] == '_') length++;
  return length;
}

bool is_assignment(const char *word) { return name_length(word) > 0 && word[name_length(word)] == '='; }

bool is_declaration(const char *name) { return is_listed("export local declare typeset readonly", name); }

bool is_builtin(const char *name) {
  return is_declaration(name) || is_listed(": cd pushd popd for select case echo printf test [ [[ read mapfile set unset shift trap exit return break "
                                           "continue wait kill pwd let getopts shopt umask ulimit alias unalias hash type", name);
}

bool is_runner(const char *name) {
  return is_listed("mpirun* mpiexec* srun parallel find numactl valgrind perf strace gdb watch xvfb-run mexec", name);
}

bool is_own_command(const char *name) { return is_listed("mexec mpmake mps mkill", name); }

bool is_temporary_variable(const char *name) { return is_listed("TMPDIR TMP TEMP TEMPDIR", name); }

enum program_kind standard_kind(const char *name) {
  if (is_listed(plain_utilities, name)) return PROGRAM_PLAIN;
  if (is_listed(launchers, name)) return PROGRAM_LAUNCHER;
  if (is_listed(shells, name)) return PROGRAM_SHELL;
  return strcmp(name, "find") == 0 ? PROGRAM_OTHER : PROGRAM_NONE;
}

const char *native_option_in(const char *text) {
  static const char *const options[] = {"arch=native", "tune=native", "cpu=native", "target=native", "-tp=native", "-xHost", "-xHOST", "-xhost"};
  for (size_t i = 0; i < sizeof options / sizeof *options; i++)
    if (strstr(text, options[i]) != NULL) return options[i];
  return NULL;
}
