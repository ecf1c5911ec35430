/*
 * hold-file cwd|write|map PATH: uses a file in a background process until that is killed, and prints its ID.
 * `write` and `map` put "unsent" at the start of the file without flushing it, which a shell cannot do.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static const char text[] = "unsent";

static bool use(const char *how, const char *path) {
  if (strcmp(how, "cwd") == 0) return chdir(path) == 0;
  const int file = open(path, O_RDWR);
  if (strcmp(how, "write") == 0) return write(file, text, strlen(text)) > 0;
  char *bytes = mmap(NULL, strlen(text), PROT_WRITE, MAP_SHARED, file, 0);
  if (close(file) != 0 || bytes == MAP_FAILED) return false;
  memcpy(bytes, text, strlen(text));
  return true;
}

int main(int argc, char **argv) {
  if (argc != 3) return 2;
  if (fork() != 0) return 0;
  if (!use(argv[1], argv[2])) {
    perror(argv[2]);
    return 1;
  }
  printf("%d\n", getpid());
  fclose(stdout);
  fclose(stderr);
  /* A failed test leaves no process behind for long. */
  sleep(600);
  return 0;
}
