/*
 * old-kernel PROGRAM [ARGUMENT...] runs a program and its descendants without the interfaces that Linux 4.18 lacks: clone3, close_range,
 * pidfd_open and the file cgroup.kill.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define ON(call, action) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1), BPF_STMT(BPF_RET | BPF_K, action)

static _Noreturn void hide_cgroup_kill(int listener) {
  for (;;) {
    struct seccomp_notif call = {0};
    char path[4096] = "";
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue;
    process_vm_readv((pid_t)call.pid, &(struct iovec){path, sizeof path - 1}, 1, &(struct iovec){(void *)call.data.args[1], sizeof path - 1}, 1, 0);
    struct seccomp_notif_resp answer = {.id = call.id};
    if (strcmp(basename(path), "cgroup.kill") == 0) answer.error = -ENOENT;
    else answer.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &answer);
  }
}

int main(int argc, char **argv) {
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      ON(SYS_clone3, SECCOMP_RET_ERRNO | ENOSYS),
      ON(SYS_close_range, SECCOMP_RET_ERRNO | ENOSYS),
      ON(SYS_pidfd_open, SECCOMP_RET_ERRNO | ENOSYS),
      ON(SYS_openat, SECCOMP_RET_USER_NOTIF),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  const int listener = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &(struct sock_fprog){sizeof rules / sizeof *rules, rules});
  if (argc < 2 || listener < 0) {
    perror("old-kernel");
    return 2;
  }
  if (fork() == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (int file = 0; file < listener; file++) close(file);
    hide_cgroup_kill(listener);
  }
  execvp(argv[1], argv + 1);
  perror(argv[1]);
  return 127;
}
