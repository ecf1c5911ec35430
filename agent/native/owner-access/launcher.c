#define _GNU_SOURCE
#include "owner-access.h"

#include <grp.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* Embeds owner-access.so (built from preload.c) in this program, so that nodes need no second file. */
__asm__(".pushsection .rodata\nowner_library: .incbin \"owner-access.so\"\nowner_library_end:\n.popsection");
extern const char owner_library[], owner_library_end[];

int owner_access_main(int argc, char **argv) {
  static gid_t groups[NGROUPS_MAX];
  if (argc < 6) return 2;
  size_t count = 0;
  for (const char *group = strtok(argv[4], ","); group != NULL && count < NGROUPS_MAX; group = strtok(NULL, ",")) groups[count++] = (gid_t)strtoul(group, NULL, 10);
  const int library = memfd_create("owner-access", 0);
  const ssize_t size = owner_library_end - owner_library;
  char path[32];
  snprintf(path, sizeof path, "/proc/self/fd/%d", library);
  setenv("LD_PRELOAD", path, 1);
  setenv(OWNER_UID, argv[2], 1);
  setenv(OWNER_GID, argv[3], 1);
  if (setgroups(count, groups) == 0 && write(library, owner_library, (size_t)size) == size) execv(argv[5], argv + 5);
  perror(argv[5]);
  return 127;
}
