// Preloaded into the head, to measure it as on another disk. The file that BENCH_SYNC_FILE names holds one 32-bit integer.
// If it is negative, fdatasync works as usual. Otherwise fdatasync only waits for that many microseconds.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static volatile int32_t *microseconds;

__attribute__((constructor)) static void map_file(void) {
  const int file = open(getenv("BENCH_SYNC_FILE"), O_RDONLY);
  microseconds = mmap(NULL, sizeof *microseconds, PROT_READ, MAP_SHARED, file, 0);
  if (microseconds == MAP_FAILED) abort();
  close(file);
}

int fdatasync(int file) {
  const int32_t wait = *microseconds;
  if (wait < 0) return (int)syscall(SYS_fdatasync, file);
  if (wait > 0) usleep((useconds_t)wait);
  return 0;
}
