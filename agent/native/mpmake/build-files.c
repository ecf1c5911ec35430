/* The files of a build are in memory, and other processes open them through /proc. They therefore vanish with mpmake, however it ends. */
#define _GNU_SOURCE
#include "build-files.h"

#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "../client/client.h"
#include "../client/query.h"
#include "../mpsh/line.h"
#include "summary.h"

/* Embeds make-hook.so (built from make-hook/preload.c) in this program, so that nodes need no second file. */
__asm__(".pushsection .rodata\nmake_hook: .incbin \"make-hook.so\"\nmake_hook_end:\n.popsection");
extern const char make_hook[], make_hook_end[];

/*
 * make reads this makefile before all others, only to name the target of each line. The rest hides it from the user's makefiles. Its
 * double-colon rule keeps make from applying their pattern rules to it. (--eval would add text to MAKEFLAGS, which makefiles search:
 * Kbuild would find an `s` and build silently.)
 */
static const char makefile[] =
    "%: export " TARGET_VARIABLE " = $@\n"
    "$(firstword $(MAKEFILES)):: ;\n"
    "MAKEFILES := $(wordlist 2,$(words $(MAKEFILES)),$(MAKEFILES))\n"
    "MAKEFILE_LIST :=\n";

/* Returns the file's descriptor, or -1. Sets `path`. */
static int create_file(const char *content, size_t length, char *path) {
  const int file = memfd_create("mpmake", MFD_CLOEXEC);
  snprintf(path, PROC_PATH_BYTES, "/proc/%d/fd/%d", getpid(), file);
  return file >= 0 && write(file, content, length) == (ssize_t)length ? file : -1;
}

static int listen_for_lines(char *name, size_t size) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  const int file = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  snprintf(name, size, "provision-mpmake-%d-%llx", getpid(), (unsigned long long)(now_seconds() * 1e9));
  memcpy(address.sun_path + 1, name, strlen(name));
  return file >= 0 && bind(file, (struct sockaddr *)&address, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + strlen(name))) == 0 && listen(file, 1024) == 0 ? file : -1;
}

/* Leaves the list empty if it cannot be had whole, because a missing entry could make a local mount look shared. */
static void read_shared_list(char *list) {
  struct buffer request = {0}, reply = {0};
  json_text(&request, "kind", "shared");
  if (!query_agent(&request, &reply) || reply.length >= SHARED_LIST_BYTES || memchr(reply.data, '\n', reply.length) != NULL) return;
  for (size_t i = 0; i < reply.length; i++) list[i] = reply.data[i] == '\0' ? '\n' : (char)reply.data[i];
}

struct build_state *build_files_create(int *listener) {
  char path[PROC_PATH_BYTES];
  struct rlimit size;
  /* The limit applies to files in memory too, and the kernel would kill this process. */
  if (getrlimit(RLIMIT_FSIZE, &size) == 0 && size.rlim_cur < sizeof(struct build_state)) {
    fputs("mpmake: warning: the file size limit (ulimit -f) is too low for a distributed build; building on this machine\n", stderr);
    return NULL;
  }
  const int file = create_file("", 0, path);
  struct build_state *build = file < 0 || ftruncate(file, sizeof *build) != 0 ? MAP_FAILED : mmap(NULL, sizeof *build, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (build == MAP_FAILED) return NULL;
  struct build_setup *setup = &build->setup;
  snprintf(setup->program, sizeof setup->program, "/proc/%d/exe", getpid());
  setup->jobserver[0] = setup->jobserver[1] = -1;
  *listener = listen_for_lines(build->socket, sizeof build->socket);
  if (*listener < 0 || create_file(make_hook, (size_t)(make_hook_end - make_hook), setup->library) < 0 || create_file(makefile, sizeof makefile - 1, setup->makefile) < 0 ||
      access(setup->library, R_OK) != 0)
    return NULL;
  struct stat input;
  if (fstat(STDIN_FILENO, &input) == 0) build->input = input.st_ino;
  read_shared_list(build->shared);
  build_enter(setup, path, 0);
  return build;
}
