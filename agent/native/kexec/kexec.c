#define _GNU_SOURCE
#include "kexec.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/kexec.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/reboot.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { KERNEL_INPUT = 3, INITRD_INPUT = 4 };

static int report_failure(void) {
  printf("%d\n", errno);
  return 1;
}

/* Copies the input to a file in memory. That file has no name, so other users cannot open it, and the size of /run does not limit it. */
static int receive_file(int input) {
  static char buffer[1 << 16];
  const int file = memfd_create("kexec", 0);
  if (file < 0) return -1;
  for (ssize_t length; (length = read(input, buffer, sizeof buffer)) != 0;) {
    if (length < 0) return -1;
    for (ssize_t done = 0, written; done < length; done += written)
      if ((written = write(file, buffer + done, (size_t)(length - done))) < 0) return -1;
  }
  /* The kernel refuses to load a file that is open for writing. */
  char path[32];
  snprintf(path, sizeof path, "/proc/self/fd/%d", file);
  const int reader = open(path, O_RDONLY);
  if (reader >= 0) close(file);
  return reader;
}

static int load(void) {
  static char command_line[8192];
  const int kernel = receive_file(KERNEL_INPUT);
  const int initrd = kernel < 0 ? -1 : receive_file(INITRD_INPUT);
  if (initrd < 0) return report_failure();
  /* The command line confirms that both files are complete. It is missing if the agent has died during a download. */
  const size_t length = fread(command_line, 1, sizeof command_line - 1, stdin);
  errno = ECANCELED;
  if (length == 0 || syscall(SYS_kexec_file_load, kernel, initrd, length + 1, command_line, 0UL) < 0) return report_failure();
  return 0;
}

static int unload(void) {
  return syscall(SYS_kexec_file_load, -1, -1, 0UL, NULL, (unsigned long)KEXEC_FILE_UNLOAD) < 0 ? report_failure() : 0;
}

static int start(void) {
  /* Only init may do this, because any other caller would skip the shutdown. */
  errno = EPERM;
  if (getpid() != 1) return report_failure();
  sync();
  reboot(RB_KEXEC);
  reboot(RB_AUTOBOOT);
  return report_failure();
}

int kexec_main(int argc, char **argv) {
  const char *action = argc == 3 ? argv[2] : "";
  if (strcmp(action, "load") == 0) return load();
  if (strcmp(action, "unload") == 0) return unload();
  return strcmp(action, "start") == 0 ? start() : 2;
}
