/* The library in make and the static program both need this function, and share no object file. */
#ifndef PROVISION_SWAP_JOBSERVER_H
#define PROVISION_SWAP_JOBSERVER_H

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "../mpmake/build-state.h"

/* Replaces the pipe `from` with `to` at the jobserver's descriptors, if it is there. `flags` is 0 or O_CLOEXEC. */
static inline void swap_jobserver(const struct build_setup *setup, const struct token_pipe *from, const struct token_pipe *to, int flags) {
  for (int end = 0; end < 2; end++) {
    struct stat status;
    /* glibc exports no fstat before 2.33. */
    if (syscall(SYS_fstat, setup->jobserver[end], &status) != 0 || !S_ISFIFO(status.st_mode) || status.st_ino != from->inode) return;
    const int file = open(to->path, (end == 0 ? O_RDONLY : O_WRONLY) | O_CLOEXEC);
    if (file < 0) return;
    dup3(file, setup->jobserver[end], flags);
    close(file);
  }
}

#endif
