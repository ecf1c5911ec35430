#define _GNU_SOURCE
#include "watchdog.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* The last slot is for /dev/watchdog, the only device file of drivers that predate the watchdog class, such as ipmi_watchdog. */
enum { CLASS_DEVICES = 8, LEGACY_SLOT = CLASS_DEVICES, CHECK_SECONDS = 5 };

#define STATE_DIRECTORY "/run/provision"
#define SOFTDOG_IDENTITY "Software Watchdog"

struct directories directories;
static struct slot { bool is_tried; char device[16]; struct feeder feeder; } slots[CLASS_DEVICES + 1];
static int timeout_seconds;
static bool uses_hardware, uses_softdog;

void kernel_log(const char *format, ...) {
  char line[256] = "<29>provision-watchdog: ";
  va_list values;
  va_start(values, format);
  vsnprintf(line + strlen(line), sizeof line - strlen(line), format, values);
  va_end(values);
  write_small_file(directories.dev, "kmsg", line);
}

static const char *reason_of(int error) {
  return error == EBUSY ? "in use by another program" : error == EOPNOTSUPP ? "cannot reset the machine" : strerror(error);
}

static void write_status(void) {
  const int file = openat(directories.state, "watchdog.new", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  if (file < 0) return;
  dprintf(file, "%d\n", getpid());
  for (const struct slot *slot = slots; slot <= slots + LEGACY_SLOT; slot++) {
    const struct feeder *feeder = &slot->feeder;
    if (feeder->pid != 0) dprintf(file, "%d %d %s\n", feeder->pid, feeder->seconds, feeder->identity);
    else if (feeder->error != 0) dprintf(file, "0 0 /dev/%s: %s\n", slot->device, reason_of(feeder->error));
  }
  close(file);
  renameat(directories.state, "watchdog.new", directories.state, "watchdog");
}

static void claim(struct slot *slot, const char *device) {
  if (slot->is_tried) return;
  snprintf(slot->device, sizeof slot->device, "%s", device);
  slot->feeder = start_feeder(device, timeout_seconds);
  const int error = slot->feeder.error;
  /* A busy device is never tried again, so that its owner can restart. */
  slot->is_tried = error != ENOENT && error != EAGAIN && error != ENOMEM;
  if (error == 0) kernel_log("armed /dev/%s (%s) with a timeout of %d s", device, slot->feeder.identity, slot->feeder.seconds);
  write_status();
}

/* Arms every new device, because the firmware may have disconnected one of them from the reset line without the driver noticing. */
static void claim_devices(void) {
  bool has_class_device = false;
  for (int index = 0; index < CLASS_DEVICES; index++) {
    char device[16], path[64], identity[64];
    snprintf(device, sizeof device, "watchdog%d", index);
    snprintf(path, sizeof path, "class/watchdog/%s", device);
    if (faccessat(directories.sys, path, F_OK, 0) != 0) continue;
    has_class_device = true;
    /* A hardware watchdog has a parent device. The file `identity` is missing without CONFIG_WATCHDOG_SYSFS. */
    strcat(path, "/identity");
    bool is_softdog = strcmp(read_small_file(directories.sys, path, identity, sizeof identity), SOFTDOG_IDENTITY) == 0;
    strcpy(strrchr(path, '/'), "/device");
    if (identity[0] == '\0') is_softdog = faccessat(directories.sys, path, F_OK, 0) != 0;
    if (is_softdog ? uses_softdog : uses_hardware) claim(&slots[index], device);
  }
  if (uses_hardware && !has_class_device && faccessat(directories.sys, "class/misc/watchdog", F_OK, 0) == 0) claim(&slots[LEGACY_SLOT], "watchdog");
}

static bool has_watchdog(void) {
  for (int index = 0; index <= LEGACY_SLOT; index++)
    if (slots[index].feeder.pid != 0 || slots[index].feeder.error == EBUSY) return true;
  return false;
}

static void load_module(const char *name, const char *option) {
  const pid_t pid = fork();
  if (pid == 0) {
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    execl("/sbin/modprobe", "modprobe", "-q", name, option, (char *)NULL);
    _exit(127);
  }
  if (pid > 0) waitpid(pid, NULL, 0);
}

/*
 * Loads drivers until one has a device. modprobe ignores a distribution's blacklist for a module that is given by name. The device of
 * iTCO_wdt is created by lpc_ich or i2c_i801. The BMC is last, because its timer also depends on the BMC's own firmware.
 */
static void find_watchdog(void) {
  static const char *const drivers[] = {"i6300esb", "wdat_wdt", "sbsa_gwdt", "sp5100_tco", "iTCO_wdt", "lpc_ich", "i2c_i801", "ipmi_si", "ipmi_watchdog"};
  claim_devices();
  for (size_t index = 0; uses_hardware && !has_watchdog() && index < sizeof drivers / sizeof *drivers; index++) {
    load_module(drivers[index], NULL);
    claim_devices();
  }
  if (has_watchdog()) return;
  uses_softdog = true;
  load_module("softdog", "nowayout=0");
  claim_devices();
}

/* A feeder that was killed has left its device armed, and is replaced. One that exited was asked to. */
static void reap_feeders(void) {
  int status;
  for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
    for (struct slot *slot = slots; slot <= slots + LEGACY_SLOT; slot++) {
      if (slot->feeder.pid != pid) continue;
      slot->feeder.pid = 0;
      slot->is_tried = !WIFSIGNALED(status);
      write_status();
    }
}

/* Runs until SIGTERM. The kernel then sends SIGTERM to the feeders, as it does if the daemon is killed. */
static void run(bool is_on, int ready) {
  sigset_t all, awaited;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, NULL);
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGTERM);
  sigaddset(&awaited, SIGCHLD);
  become_resident("watchdog-daemon");
  if (is_on) find_watchdog();
  write_status();
  if (write(ready, "", 1) != 1) kernel_log("the program that started the daemon has not waited for it");
  while (sigtimedwait(&awaited, NULL, &(struct timespec){.tv_sec = CHECK_SECONDS}) != SIGTERM) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    reap_feeders();
    claim_devices();
    guard_agent(now.tv_sec);
  }
}

static int fail(const char *what) {
  fprintf(stderr, "watchdog: %s: %s\n", what, strerror(errno));
  return 1;
}

static int open_directory(const char *path) {
  return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static int start(void) {
  static const char key[] = " provision.watchdog=";
  char line[8192] = " ", mode[16] = "";
  read_small_file(AT_FDCWD, "/proc/cmdline", line + 1, sizeof line - 1);
  const char *value = "";
  for (const char *found = line; (found = strstr(found, key)) != NULL;) value = found += strlen(key);
  sscanf(value, "%15[a-z]:%4d", mode, &timeout_seconds);
  uses_hardware = strcmp(mode, "auto") == 0;
  const bool is_on = uses_hardware || strcmp(mode, "software") == 0;
  if (is_on ? timeout_seconds < 1 : strcmp(mode, "off") != 0) {
    fputs("watchdog: expected the kernel argument provision.watchdog=auto:SECONDS, software:SECONDS or off\n", stderr);
    return 2;
  }
  umask(022);
  mkdir(STATE_DIRECTORY, 0755);
  directories = (struct directories){open_directory("/dev"), open_directory("/sys"), open_directory("/proc"), open_directory(STATE_DIRECTORY)};
  /* The daemon and its feeders inherit the lock. Only root can open the file, so no user can hold it. */
  const int lock = openat(directories.state, "watchdog.lock", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  if (lock < 0) return fail(STATE_DIRECTORY);
  if (flock(lock, LOCK_EX | LOCK_NB) != 0) return 0;
  int ready[2];
  const pid_t pid = pipe2(ready, O_CLOEXEC) == 0 ? fork() : -1;
  if (pid < 0) return fail("cannot start");
  close(ready[pid == 0 ? 0 : 1]);
  if (pid == 0) run(is_on, ready[1]);
  return pid == 0 || read(ready[0], line, 1) == 1 ? 0 : 1;
}

/* Fails if the daemon does not feed the software watchdog. */
static int release(int seconds) {
  char status[1024], path[32], name[32];
  const char *line = strstr(read_small_file(AT_FDCWD, STATE_DIRECTORY "/watchdog", status, sizeof status), SOFTDOG_IDENTITY);
  if (line == NULL) return 1;
  while (line > status && line[-1] != '\n') line--;
  const pid_t pid = atoi(line);
  snprintf(path, sizeof path, "/proc/%d/comm", pid);
  if (strcmp(read_small_file(AT_FDCWD, path, name, sizeof name), "watchdog-feeder") != 0) return 1;
  return sigqueue(pid, SIGUSR1, (union sigval){.sival_int = seconds}) == 0 ? 0 : 1;
}

int watchdog_main(int argc, char **argv) {
  if (argc == 3 && strcmp(argv[2], "start") == 0) return start();
  return argc == 4 && strcmp(argv[2], "release") == 0 && atoi(argv[3]) > 0 ? release(atoi(argv[3])) : 2;
}
