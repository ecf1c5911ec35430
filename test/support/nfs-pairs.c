/*
 * What one machine makes, another must find: pairs of a line that produces and a line that consumes, as mpmake's shell does before and after lines.
 *
 *     nfs-pairs run PAIRS COMMAND COMMAND...    each COMMAND starts, wherever it likes:
 *     nfs-pairs client DIRECTORY careful|careless
 *
 * The consumer has looked for everything before it is made, so that it remembers the wrong. `careless` does nothing of what coherence.c does. Prints one
 * line of JSON: failures by kind, and the time of a pair. Compiled with agent/native/mpsh/{coherence,recipe}.c.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "../../agent/native/mpsh/recipe.h"

#define CLIENTS_MOST 32
/* Headers that are looked for again only when every mount has forgotten by itself (acdirmax of /shared is 1 second). */
#define LATE 40
#define LATE_SECONDS 3

enum kind { CREATED, OVERWRITTEN, RENAMED, IN_NEW_DIRECTORY, REMOVED, MAPPED, LISTED, TIMED, HEADER, HEADER_IN_NEW_DIRECTORY, KINDS };
static const char *const names[] = {"created", "overwritten", "renamed", "inNewDirectory", "removed", "mapped", "listed", "timed", "header", "headerInNewDirectory"};
enum act { PREPARE, LOOK, PRODUCE, CONSUME };
struct order { int act, kind, number, age_ms; long long time; };
struct answer { int right; long long time; };

static bool careful;

static void must(bool done, const char *what) {
  if (done) return;
  fprintf(stderr, "nfs-pairs: %s: %s\n", what, strerror(errno));
  exit(1);
}

/* --- A client ------------------------------------------------------------------------------------------------------- */

static void path_of(char *path, const struct order *order) {
  const bool same = order->kind == OVERWRITTEN || order->kind == RENAMED || order->kind == TIMED;
  if (order->kind == IN_NEW_DIRECTORY) sprintf(path, "d%d/sub/file.o", order->number);
  else if (order->kind == HEADER) sprintf(path, "include/known/f%d.h", order->number);
  else if (order->kind == HEADER_IN_NEW_DIRECTORY) sprintf(path, "include/known/d%d/f.h", order->number);
  else sprintf(path, "d/f%d.o", same ? order->kind : order->number);
}

static void text_of(char *text, int number) { sprintf(text, "%0*d of another machine\n", 8 + number % 7, number); }

static bool put(const char *path, const char *text) {
  const int file = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0666);
  const bool done = file >= 0 && write(file, text, strlen(text)) == (ssize_t)strlen(text);
  return file >= 0 && close(file) == 0 && done;
}

static bool holds(const char *path, const char *text) {
  char bytes[128] = "";
  struct stat status;
  if (stat(path, &status) != 0 || status.st_size != (off_t)strlen(text)) return false;
  const int file = open(path, O_RDONLY);
  if (file < 0) return false;
  const ssize_t got = read(file, bytes, sizeof bytes - 1);
  close(file);
  return got == (ssize_t)strlen(text) && strcmp(bytes, text) == 0;
}

static bool map_write(const char *path, const char *text) {
  const int file = open(path, O_RDWR | O_CREAT | O_TRUNC, 0666);
  if (file < 0 || ftruncate(file, (off_t)strlen(text)) != 0) return false;
  char *bytes = mmap(NULL, strlen(text), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
  if (bytes == MAP_FAILED) return false;
  memcpy(bytes, text, strlen(text));
  return munmap(bytes, strlen(text)) == 0;
}

static long long time_of(const char *path) {
  struct stat status;
  return stat(path, &status) == 0 ? (long long)status.st_mtim.tv_sec * 1000000000 + status.st_mtim.tv_nsec : -1;
}

static bool listed(const char *path) {
  DIR *directory = opendir("d");
  bool found = false;
  for (struct dirent *entry; directory != NULL && (entry = readdir(directory)) != NULL;) found = found || strcmp(entry->d_name, path + 2) == 0;
  if (directory != NULL) closedir(directory);
  return found;
}

/* Makes the directories of a path. */
static bool make_way(const char *path) {
  char way[64];
  strcpy(way, path);
  for (char *slash = strchr(way, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
    *slash = '\0';
    if (mkdir(way, 0777) != 0 && errno != EEXIST) return false;
    *slash = '/';
  }
  return true;
}

static struct answer produce(const struct order *order, const char *path, const char *text) {
  struct answer answer = {0};
  char other[80];
  if (careful) coherence_before(path, "", "");
  switch (order->kind) {
    case RENAMED:
      sprintf(other, "%s.tmp", path);
      answer.right = put(other, text) && rename(other, path) == 0;
      break;
    case REMOVED: answer.right = unlink(path) == 0; break;
    case MAPPED: answer.right = map_write(path, text); break;
    default: answer.right = make_way(path) && put(path, text);
  }
  if (careful) coherence_after_there(path, "");
  answer.time = time_of(path);
  return answer;
}

/* What mpmake would tell the consumer's line of the producer's. */
static void news_of(char *news, const char *path, int age_ms) {
  char here[4096], way[64];
  must(getcwd(here, sizeof here) != NULL, "getcwd");
  news += sprintf(news, "%d %s\n", age_ms, here);
  strcpy(way, path);
  for (char *slash = strchr(way, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
    *slash = '\0';
    news += sprintf(news, "%d %s/%s\n", age_ms, here, way);
    *slash = '/';
  }
}

static bool consume(const struct order *order, const char *path, const char *text) {
  static char news[16384];
  char script[80];
  struct stat status;
  /* A compiler's line does not name the headers that it finds. */
  if (order->kind == HEADER || order->kind == HEADER_IN_NEW_DIRECTORY) sprintf(script, "cc -Iinclude -c d/x.c");
  else sprintf(script, "cat %s", path);
  news_of(news, path, order->age_ms);
  if (careful) coherence_before("d/target", script, news);
  if (order->kind == REMOVED) return stat(path, &status) != 0 && errno == ENOENT;
  if (order->kind == LISTED) return listed(path);
  if (order->kind == TIMED) return time_of(path) == order->time;
  return holds(path, text);
}

static struct answer carry_out(const struct order *order) {
  char path[64], text[64];
  path_of(path, order);
  text_of(text, order->number);
  switch (order->act) {
    case PREPARE: return (struct answer){order->kind != REMOVED || put(path, text), 0};
    case LOOK:
      holds(path, "");
      if (order->kind == LISTED) listed(path);
      return (struct answer){1, 0};
    case PRODUCE: return produce(order, path, text);
    default: return (struct answer){consume(order, path, text), 0};
  }
}

static int be_client(const char *directory) {
  struct order order;
  umask(0);
  must(chdir(directory) == 0, directory);
  must(make_way("d/") && make_way("include/known/"), "mkdir");
  while (fread(&order, sizeof order, 1, stdin) == 1) {
    const struct answer answer = carry_out(&order);
    must(write(STDOUT_FILENO, &answer, sizeof answer) == sizeof answer, "answer");
  }
  return 0;
}

/* --- Who tells them what to do --------------------------------------------------------------------------------------- */

static struct { FILE *to, *from; } clients[CLIENTS_MOST];
static int client_count, failures[KINDS], total, broken;

static void start_client(const char *command) {
  int to[2], from[2];
  must(pipe2(to, O_CLOEXEC) == 0 && pipe2(from, O_CLOEXEC) == 0, "pipe");
  if (fork() == 0) {
    dup2(to[0], STDIN_FILENO);
    dup2(from[1], STDOUT_FILENO);
    execl("/bin/sh", "sh", "-c", command, NULL);
    _exit(127);
  }
  close(to[0]);
  close(from[1]);
  clients[client_count].to = fdopen(to[1], "w");
  clients[client_count++].from = fdopen(from[0], "r");
}

static struct answer tell(int client, struct order order) {
  struct answer answer;
  must(fwrite(&order, sizeof order, 1, clients[client].to) == 1 && fflush(clients[client].to) == 0, "a client has gone");
  must(fread(&answer, sizeof answer, 1, clients[client].from) == 1, "a client has gone");
  return answer;
}

/* Up to the line that consumes, by the other client that is given back. */
static int make_pair(struct order *order, int pair) {
  const int producer = pair / KINDS % client_count, consumer = (producer + 1 + pair / KINDS / client_count % (client_count - 1)) % client_count;
  tell(producer, (order->act = PREPARE, *order));
  tell(consumer, (order->act = LOOK, *order));
  const struct answer made = tell(producer, (order->act = PRODUCE, *order));
  broken += !made.right;
  order->time = made.time;
  order->act = CONSUME;
  return consumer;
}

static void check(int consumer, struct order order) {
  if (tell(consumer, order).right) return;
  failures[order.kind]++;
  total++;
}

static double seconds_now(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void run_late_pairs(int pairs) {
  struct order late[LATE];
  int consumers[LATE];
  for (int i = 0; i < LATE; i++) {
    late[i] = (struct order){.kind = i % 2 == 0 ? HEADER : HEADER_IN_NEW_DIRECTORY, .number = pairs + i, .age_ms = LATE_SECONDS * 1000};
    consumers[i] = make_pair(&late[i], i * KINDS);
  }
  sleep(LATE_SECONDS);
  for (int i = 0; i < LATE; i++) check(consumers[i], late[i]);
}

int main(int argc, char **argv) {
  if (argc == 4 && strcmp(argv[1], "client") == 0) {
    careful = strcmp(argv[3], "careful") == 0;
    return be_client(argv[2]);
  }
  errno = EINVAL;
  must(argc >= 5 && argc <= 3 + CLIENTS_MOST && strcmp(argv[1], "run") == 0, "nfs-pairs run PAIRS COMMAND COMMAND...");
  signal(SIGPIPE, SIG_IGN);
  const int pairs = atoi(argv[2]);
  for (int i = 3; i < argc; i++) start_client(argv[i]);
  for (int i = 0; i < client_count; i++) tell(i, (struct order){.act = LOOK});
  const double began = seconds_now();
  for (int i = 0; i < pairs; i++) {
    struct order order = {.kind = i % KINDS, .number = i};
    const int consumer = make_pair(&order, i);
    check(consumer, order);
  }
  const double ended = seconds_now();
  run_late_pairs(pairs);
  printf("{\"pairs\":%d,\"machines\":%d,\"notMade\":%d,\"failures\":%d", pairs + LATE, client_count, broken, total);
  for (int i = 0; i < KINDS; i++) printf(",\"%s\":%d", names[i], failures[i]);
  printf(",\"msPerPair\":%.2f}\n", (ended - began) * 1000 / pairs);
  return 0;
}
