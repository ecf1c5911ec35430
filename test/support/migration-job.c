/*
 * A CPU-bound job whose output depends on all of its memory and on nothing else.
 *
 *     migration-job MIB DIRTY-PERCENT LINES [FILE]
 *
 * It fills MIB of memory, then reads all of it and changes the given share of it over and over. It prints numbered checksums, and appends
 * them to FILE. After LINES lines (0: no limit) or SIGUSR1 it exits with status 7. On SIGUSR2 it prints the longest time between two lines
 * since the previous SIGUSR2, in ms, on standard error.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define STEPS_PER_LINE 500000

static volatile sig_atomic_t stop, report;

static void on_signal(int number) { *(number == SIGUSR1 ? &stop : &report) = 1; }

static double now_ms(clockid_t clock) {
  struct timespec now;
  clock_gettime(clock, &now);
  return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

int main(int argc, char **argv) {
  if (argc < 4) return 2;
  signal(SIGUSR1, on_signal);
  signal(SIGUSR2, on_signal);
  const size_t words = (size_t)atol(argv[1]) << 17, dirty = words * (size_t)atol(argv[2]) / 100;
  const long lines = atol(argv[3]);
  const int file = argc > 4 ? open(argv[4], O_WRONLY | O_CREAT | O_APPEND, 0644) : -1;
  uint64_t *memory = malloc(words * 8), sum = 1;
  for (size_t i = 0; i < words; i++) memory[i] = sum = sum * 6364136223846793005u + 1442695040888963407u;
  double last = now_ms(CLOCK_REALTIME), monotonic = 0, longest = 0;
  size_t at = 0;
  for (long line = 1; !stop && (lines == 0 || line <= lines); line++) {
    for (int step = 0; step < STEPS_PER_LINE; step++) {
      sum = (sum ^ memory[at]) * 6364136223846793005u + 1;
      if (at < dirty) memory[at] = sum;
      if (++at == words) at = 0;
    }
    if (now_ms(CLOCK_MONOTONIC) < monotonic) puts("the monotonic clock went backwards");
    monotonic = now_ms(CLOCK_MONOTONIC);
    printf("%ld %016llx\n", line, (unsigned long long)sum);
    fflush(stdout);
    if (file >= 0) dprintf(file, "%ld %016llx\n", line, (unsigned long long)sum);
    const double now = now_ms(CLOCK_REALTIME);
    if (now - last > longest) longest = now - last;
    last = now;
    if (!report) continue;
    fprintf(stderr, "%.0f\n", longest);
    report = 0;
    longest = 0;
  }
  return 7;
}
