#define _GNU_SOURCE
#include "groups.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "../common/node-limits.h"

static char parent[PATH_MAX - 128], base[PATH_MAX - 64];
static struct group *idle, *lingering;
static unsigned made, idle_count;
static bool divided, has_memory_controller;
/* These are 0 on a machine without limits for users. */
static unsigned long long memory_limit, process_limit;

#define AGENT_UNIT "/provision-agent.service"
#define JOBS_UNIT "/provision-jobs.service"
#define IDLE_MOST 64
#define KILL_PASSES_MOST 100

/* Writes to a cgroup file. Returns false with errno set on failure, which callers ignore if the setting is optional. */
static bool write_to(const char *directory, const char *name, const char *text) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%s", directory, name);
  const int file = open(path, O_WRONLY | O_CLOEXEC);
  if (file < 0) return false;
  const bool written = write(file, text, strlen(text)) >= 0;
  close(file);
  return written;
}

static void write_number(const char *directory, const char *name, unsigned long long number) {
  char text[24];
  snprintf(text, sizeof text, "%llu", number);
  write_to(directory, name, text);
}

/* Sets `parent` to the directory of mexecd's own cgroup: the cgroup v2 mount point plus the path from /proc/self/cgroup. */
static bool find_parent(void) {
  char line[PATH_MAX + 256], mount[PATH_MAX / 2] = "", place[PATH_MAX / 2 - 256] = "";
  FILE *mounts = fopen("/proc/self/mounts", "re");
  while (mounts != NULL && fgets(line, sizeof line, mounts) != NULL) {
    char type[64] = "", where[PATH_MAX / 2] = "";
    if (sscanf(line, "%*s %2047s %63s", where, type) == 2 && strcmp(type, "cgroup2") == 0) strcpy(mount, where);
  }
  if (mounts != NULL) fclose(mounts);
  FILE *groups = fopen("/proc/self/cgroup", "re");
  while (groups != NULL && fgets(line, sizeof line, groups) != NULL)
    if (strncmp(line, "0::", 3) == 0) sscanf(line + 3, "%1791[^\n]", place);
  if (groups != NULL) fclose(groups);
  if (mount[0] == '\0' || place[0] == '\0') return false;
  snprintf(parent, sizeof parent, "%s%s", mount, strcmp(place, "/") == 0 ? "" : place);
  return true;
}

/* Mounts cgroup v2 if systemd has mounted only v1, as on EL 8. Even without controllers, v2 tracks a job's processes and CPU time. */
static bool mount_beside_v1(void) {
  static const char path[] = "/run/provision-cgroup";
  struct statfs legacy;
  if (statfs("/sys/fs/cgroup/systemd", &legacy) != 0 || legacy.f_type != CGROUP_SUPER_MAGIC) return false;
  return (mkdir(path, 0755) == 0 || errno == EEXIST) && mount("cgroup2", path, "cgroup2", MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL) == 0;
}

/* Returns true if systemd has delegated this cgroup to us. Our own services are recognized by their names, because old systemd
 * versions do not set the trusted.delegate attribute on them. */
static bool is_delegated(const char *path) {
  char mark[8] = "";
  const char *name = strrchr(path, '/');
  if (name != NULL && (strcmp(name, AGENT_UNIT) == 0 || strcmp(name, JOBS_UNIT) == 0)) return true;
  return getxattr(path, "trusted.delegate", mark, sizeof mark - 1) > 0 && mark[0] == '1';
}

/* Moves the systemd unit's processes to a child cgroup. A cgroup can enable controllers for its children only if it has no processes. */
static void divide_unit(void) {
  char path[PATH_MAX], line[64];
  if (!is_delegated(parent)) return;
  snprintf(path, sizeof path, "%s/agent", parent);
  if (mkdir(path, 0755) != 0 && errno != EEXIST) return;
  for (int round = 0; round < 3; round++) {
    snprintf(path, sizeof path, "%s/cgroup.procs", parent);
    FILE *list = fopen(path, "re");
    if (list == NULL) return;
    snprintf(path, sizeof path, "%s/agent", parent);
    while (fgets(line, sizeof line, list) != NULL) write_to(path, "cgroup.procs", line);
    fclose(list);
  }
  write_to(parent, "cgroup.subtree_control", "+cpu");
  write_to(parent, "cgroup.subtree_control", "+memory");
  write_to(parent, "cgroup.subtree_control", "+pids");
  write_to(path, "cpu.weight", "1000");
  divided = true;
}

/*
 * Kills all processes of a cgroup on Linux before 5.14, which has no cgroup.kill. It repeats until the process list stops changing,
 * because a process may fork before it is killed.
 */
static void kill_members(const char *directory) {
  char path[PATH_MAX];
  uint64_t digest = 0, before;
  if ((size_t)snprintf(path, sizeof path, "%s/cgroup.procs", directory) >= sizeof path) return;
  int passes = 0;
  do {
    FILE *list = fopen(path, "re");
    if (list == NULL) return;
    before = digest;
    digest = 0;
    /* Skip PID 0, which stands for a process in another PID namespace. */
    for (int pid; fscanf(list, "%d", &pid) == 1; digest = 31 * digest + (uint64_t)pid)
      if (pid > 0) kill(pid, SIGKILL);
    fclose(list);
  } while (digest != before && ++passes < KILL_PASSES_MOST);
}

static void remove_tree(const char *path, bool kills) {
  if (kills) kill_members(path);
  DIR *directory = opendir(path);
  if (directory == NULL) return;
  for (struct dirent *entry = readdir(directory); entry != NULL; entry = readdir(directory)) {
    char child[PATH_MAX];
    if (entry->d_type != DT_DIR || entry->d_name[0] == '.') continue;
    if ((size_t)snprintf(child, sizeof child, "%s/%s", path, entry->d_name) < sizeof child) remove_tree(child, kills);
  }
  closedir(directory);
  rmdir(path);
}

static void kill_tree(const char *path) {
  const bool killed = write_to(path, "cgroup.kill", "1");
  /* Retry the removal for about 100 ms, because killed processes need a moment to exit. */
  for (int i = 0; i < 50; i++) {
    remove_tree(path, !killed);
    if (access(path, F_OK) != 0) return;
    usleep(2000);
  }
}

/* Removes the cgroups of an earlier mexecd that was killed together with its agent. */
static void remove_leftovers(void) {
  DIR *directory = opendir(parent);
  if (directory == NULL) return;
  for (struct dirent *entry = readdir(directory); entry != NULL; entry = readdir(directory)) {
    char path[PATH_MAX];
    int owner = 0;
    if (sscanf(entry->d_name, "mexec.%d", &owner) != 1 || kill(owner, 0) == 0) continue;
    if ((size_t)snprintf(path, sizeof path, "%s/%s", parent, entry->d_name) < sizeof path) kill_tree(path);
  }
  closedir(directory);
}

/* Limits all jobs together, and protects the agent's memory from them. */
static void apply_limits(void) {
  char agent[PATH_MAX];
  unsigned long long kept = 0;
  FILE *file = fopen(NODE_LIMITS_FILE, "re");
  if (file == NULL) return;
  const bool complete = fscanf(file, "%llu %llu %llu", &memory_limit, &kept, &process_limit) == 3;
  fclose(file);
  if (!complete) return;
  write_number(base, "memory.max", memory_limit);
  write_number(base, "pids.max", 2 * process_limit);
  snprintf(agent, sizeof agent, "%s/agent", parent);
  write_number(agent, "memory.min", kept);
}

static bool base_has(const char *name) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%s", base, name);
  return access(path, F_OK) == 0;
}

/* Creates the cgroup that contains those of the jobs. Returns false with errno set on failure. */
static bool set_up_base(void) {
  divide_unit();
  if (mkdir(base, 0755) != 0 && errno != EEXIST) return false;
  write_to(base, "cgroup.subtree_control", "+cpu");
  write_to(base, "cgroup.subtree_control", "+memory");
  write_to(base, "cgroup.subtree_control", "+pids");
  apply_limits();
  has_memory_controller = base_has("memory.stat");
  return true;
}

/* Moves mexecd from the agent's service to the one for jobs, if that runs. systemd kills all that is left in a service when it restarts. */
static void join_jobs_unit(void) {
  char unit[sizeof parent], own[PATH_MAX];
  const char *name = strrchr(parent, '/');
  if (strcmp(name, AGENT_UNIT) != 0) return;
  snprintf(unit, sizeof unit, "%.*s" JOBS_UNIT, (int)(name - parent), parent);
  snprintf(own, sizeof own, "%s/agent", unit);
  if ((mkdir(own, 0755) == 0 || errno == EEXIST) && write_to(own, "cgroup.procs", "0")) strcpy(parent, unit);
}

const char *groups_begin(char *fault, size_t length) {
  if (!find_parent() && !(mount_beside_v1() && find_parent())) {
    snprintf(fault, length, "cgroup v2 is not mounted");
    return NULL;
  }
  /* A restarted mexecd runs in the "agent" child cgroup that its predecessor created, so the unit's cgroup is one level up. */
  char *slash = strrchr(parent, '/');
  char above[sizeof parent];
  snprintf(above, sizeof above, "%.*s", (int)(slash - parent), parent);
  if (strcmp(slash, "/agent") == 0 && is_delegated(above)) *slash = '\0';
  join_jobs_unit();
  remove_leftovers();
  snprintf(base, sizeof base, "%s/mexec.%d", parent, (int)getpid());
  if (!set_up_base()) {
    snprintf(fault, length, "cannot create %s: %s", base, strerror(errno));
    return NULL;
  }
  return base;
}

static uint64_t number_in(const struct group *group, const char *file, const char *key) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%s/%s", base, group->name, file);
  return cgroup_number(path, key);
}

struct limits_reached group_limits_reached(struct group *group) {
  const struct limits_reached reached = {
      .memory = number_in(group, "memory.events", "oom_kill ") > 0,
      .processes = process_limit > 0 && number_in(group, "pids.events", "max ") > 0,
      .memory_limit = memory_limit,
      .process_limit = process_limit};
  /* The counters cannot be reset, so the next job must not get this group. */
  if (reached.memory || reached.processes) group->killed = true;
  return reached;
}

uint64_t group_processor(const struct group *group) {
  const uint64_t total = number_in(group, "cpu.stat", "usage_usec ");
  return total > group->processor_before ? total - group->processor_before : 0;
}

void group_usage(const struct group *group, uint64_t *processor, uint64_t *memory) {
  *processor = group_processor(group);
  /* The job's memory is its anonymous memory plus the tmpfs files that it added. memory.current is not used because it includes the page
   * cache, even pages read by earlier jobs in this cgroup. */
  const uint64_t shared = number_in(group, "memory.stat", "shmem ");
  *memory = number_in(group, "memory.stat", "anon ") + (shared > group->shared_before ? shared - group->shared_before : 0);
}

void group_add_path(const struct group *group, struct buffer *buffer) {
  buffer_add(buffer, base, strlen(base));
  buffer_add8(buffer, '/');
  buffer_add(buffer, group->name, strlen(group->name));
}

static bool is_empty(const struct group *group) {
  char text[128];
  const ssize_t length = pread(group->events, text, sizeof text - 1, 0);
  if (length <= 0) return false;
  text[length] = '\0';
  return strstr(text, "populated 0") != NULL;
}

static struct group *make(void) {
  char path[PATH_MAX];
  struct group *group = must(calloc(1, sizeof *group));
  snprintf(group->name, sizeof group->name, "%u", ++made);
  snprintf(path, sizeof path, "%s/%s", base, group->name);
  if (mkdir(path, 0755) == 0) {
    if (process_limit > 0) write_number(path, "pids.max", process_limit);
    group->directory = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    group->kill = openat(group->directory, "cgroup.kill", O_WRONLY | O_CLOEXEC);
    const bool can_kill = group->kill >= 0 || errno == ENOENT;
    group->events = openat(group->directory, "cgroup.events", O_RDONLY | O_CLOEXEC);
    if (group->directory >= 0 && can_kill && group->events >= 0) return group;
    const int error = errno;
    if (group->directory >= 0) close(group->directory);
    if (group->kill >= 0) close(group->kill);
    rmdir(path);
    errno = error;
  }
  free(group);
  return NULL;
}

static bool discard(struct group *group) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%s", base, group->name);
  if (rmdir(path) != 0 && errno == EBUSY) return false;
  close(group->directory);
  if (group->kill >= 0) close(group->kill);
  close(group->events);
  free(group);
  return true;
}

/* Retries removing the cgroups that still contained processes, because killed processes exit asynchronously. */
static void sweep(void) {
  for (struct group **place = &lingering; *place != NULL;) {
    struct group *group = *place, *next = group->next;
    if (discard(group)) *place = next;
    else place = &group->next;
  }
}

struct group *group_take(void) {
  /* When the head's service restarts beside this process, its controllers are disabled, and systemd removes its empty cgroups. */
  if (!base_has(has_memory_controller ? "memory.stat" : "cgroup.procs")) set_up_base();
  while (idle != NULL) {
    struct group *group = idle;
    idle = group->next;
    idle_count--;
    group->next = NULL;
    if (is_empty(group)) return group;
    discard(group);
  }
  return make();
}

bool group_add_process(const struct group *group, int pid) {
  char path[PATH_MAX], text[16];
  snprintf(path, sizeof path, "%s/%s", base, group->name);
  snprintf(text, sizeof text, "%d", pid);
  return write_to(path, "cgroup.procs", text);
}

static FILE *open_processes(const struct group *group) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%s/cgroup.procs", base, group->name);
  return fopen(path, "re");
}

enum remaining group_remaining(const struct group *group, int session) {
  if (is_empty(group)) return REMAINS_NOTHING;
  FILE *list = open_processes(group);
  if (list == NULL) return REMAINS_BACKGROUND;
  enum remaining remaining = REMAINS_NOTHING;
  for (int pid; remaining != REMAINS_BACKGROUND && fscanf(list, "%d", &pid) == 1;) {
    const pid_t found = pid > 0 ? getsid(pid) : -1;
    if (found > 0) remaining = found == session ? REMAINS_BACKGROUND : REMAINS_DAEMONS;
  }
  fclose(list);
  return remaining;
}

static int compare_pids(const void *one, const void *other) { return *(const pid_t *)one - *(const pid_t *)other; }

/*
 * Signals whole process groups, because a process that forks meanwhile cannot escape that. The list is complete before the first signal,
 * so that a handler can still start programs.
 */
static void signal_process_groups(const struct group *group, int number) {
  FILE *list = open_processes(group);
  if (list == NULL) return;
  struct buffer found = {0};
  for (pid_t pid; fscanf(list, "%d", &pid) == 1;) {
    const pid_t process_group = pid > 0 ? getpgid(pid) : -1;
    /* A new job is in mexecd's process group until it has called setsid. The ID of that group is 0 outside its PID namespace. */
    const pid_t target = process_group == getpgrp() ? pid : -process_group;
    if (process_group == getpgrp() || process_group > 1) buffer_add(&found, &target, sizeof target);
  }
  fclose(list);
  pid_t *targets = (pid_t *)found.data;
  const size_t count = found.length / sizeof *targets;
  if (count > 0) qsort(targets, count, sizeof *targets, compare_pids);
  /* The oldest group comes first, so that a shell does not go on to its next command when a program in a later group ends. */
  for (size_t i = count; i > 0; i--)
    if (i == count || targets[i - 1] != targets[i]) kill(targets[i - 1], number);
  free(found.data);
}

void group_signal(const struct group *group, int number) {
  signal_process_groups(group, number);
  /* A second pass pauses a process that has just created a process group. */
  if (number == SIGSTOP) signal_process_groups(group, number);
}

void group_kill(struct group *group) {
  group->killed = true;
  if (group->kill >= 0 && write(group->kill, "1", 1) == 1) return;
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%s", base, group->name);
  kill_members(path);
}

void group_return(struct group *group, uint64_t processor) {
  group->processor_before += processor;
  const bool empty = is_empty(group);
  if (!empty) group_kill(group);
  sweep();
  /* Never reuse a cgroup that was killed, because the kernel also kills new processes in it (seen with Linux 6.18). */
  if (empty && !group->killed && idle_count < IDLE_MOST) {
    group->shared_before = number_in(group, "memory.stat", "shmem ");
    group->next = idle;
    idle = group;
    idle_count++;
  } else if (!discard(group)) {
    group->next = lingering;
    lingering = group;
  }
}

bool groups_shelter_jobs(void) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/detached/cgroup.events", base);
  return cgroup_number(path, "populated ") > 0;
}

void groups_end(void) {
  if (base[0] != '\0') kill_tree(base);
  /* Disable the controllers again. While they are enabled and the head's NFS server still runs in this systemd unit, systemd cannot
   * restart the head after a crash. If mexecd is killed before this line, the unit's ExecStopPost= disables them. */
  if (divided) write_to(parent, "cgroup.subtree_control", "-cpu -memory -pids");
}
