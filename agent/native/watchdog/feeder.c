/* A feeder uses no file system and allocates no memory after it has armed its device, so only a hung kernel can keep it from running. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/watchdog.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "watchdog.h"

enum { LONGEST_TIMEOUT_SECONDS = 3600, LONGEST_PAUSE_MS = 5000 };

static bool try_timeout(int device, int seconds) {
  return ioctl(device, WDIOC_SETTIMEOUT, &seconds) == 0;
}

/* Sets the nearest timeout that the device accepts, and prefers a longer one. Returns the timeout in force, or 0 if it is unknown. */
static int set_timeout(int device, int wanted) {
  bool is_set = try_timeout(device, wanted);
  for (int seconds = wanted + 1; !is_set && errno == EINVAL && seconds <= LONGEST_TIMEOUT_SECONDS; seconds++) is_set = try_timeout(device, seconds);
  for (int seconds = wanted - 1; !is_set && errno == EINVAL && seconds > 0; seconds--) is_set = try_timeout(device, seconds);
  int actual = 0;
  return ioctl(device, WDIOC_GETTIMEOUT, &actual) == 0 ? actual : 0;
}

/* The character V lets close() stop the timer. A device that cannot be stopped (nowayout) leaves as much time as possible instead. */
static void disarm(int device) {
  set_timeout(device, LONGEST_TIMEOUT_SECONDS);
  if (write(device, "V", 1) != 1) _exit(1);
  close(device);
}

static void feed_until_signal(int device, int seconds) {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGUSR1);
  const long quarter_ms = seconds > 0 ? seconds * 250L : 250;
  const long pause_ms = quarter_ms < LONGEST_PAUSE_MS ? quarter_ms : LONGEST_PAUSE_MS;
  const struct timespec pause = {pause_ms / 1000, pause_ms % 1000 * 1000000};
  siginfo_t received;
  do ioctl(device, WDIOC_KEEPALIVE, 0);
  while (sigtimedwait(&signals, &received, &pause) < 0);
  if (received.si_signo == SIGTERM) disarm(device);
  else set_timeout(device, received.si_value.sival_int);
}

/* Returns the open device, or -1 with the reason in `feeder`. */
static int arm(const char *name, int seconds, struct feeder *feeder) {
  const int device = openat(directories.dev, name, O_WRONLY);
  if (device < 0) {
    feeder->error = errno;
    return -1;
  }
  struct watchdog_info information = {.identity = "unnamed watchdog"};
  ioctl(device, WDIOC_GETSUPPORT, &information);
  memcpy(feeder->identity, information.identity, sizeof information.identity);
  /* Such a device, like that of Intel AMT, cannot reset the machine. */
  if (information.options & WDIOF_ALARMONLY) {
    disarm(device);
    feeder->error = EOPNOTSUPP;
    return -1;
  }
  feeder->seconds = set_timeout(device, seconds);
  feeder->pid = getpid();
  return device;
}

struct feeder start_feeder(const char *name, int seconds) {
  struct feeder feeder = {0};
  int report[2];
  if (pipe(report) != 0) return (struct feeder){.error = errno};
  const pid_t pid = fork();
  if (pid == 0) {
    prctl(PR_SET_NAME, "watchdog-feeder");
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    /* A child does not inherit memory locks. If real-time priority is refused, the daemon's nice value remains. */
    mlockall(MCL_CURRENT | MCL_FUTURE);
    sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = sched_get_priority_max(SCHED_FIFO)});
    const int device = arm(name, seconds, &feeder);
    const bool is_reported = write(report[1], &feeder, sizeof feeder) == sizeof feeder;
    if (device >= 0 && is_reported) feed_until_signal(device, feeder.seconds);
    else if (device >= 0) disarm(device);
    _exit(0);
  }
  if (pid < 0) feeder.error = errno;
  close(report[1]);
  if (pid > 0 && read(report[0], &feeder, sizeof feeder) != sizeof feeder) feeder = (struct feeder){.error = EAGAIN};
  close(report[0]);
  return feeder;
}
