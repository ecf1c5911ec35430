#define _GNU_SOURCE
#include "detach.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent-absence.h"
#include "architecture.h"
#include "own-job.h"
#include "query.h"
#include "signals.h"
#include "terminal.h"
#include "ties.h"

/* The name of a process that has left its caller. agent/cluster/jobs/processes.ts knows it too. */
#define BACKGROUND_NAME "mexec-detached"

static int caller = -1; /* the pipe on which the caller's process waits */
static bool has_returned;

static struct {
  char *path;      /* absolute, because the process changes its directory */
  bool is_here;    /* this machine has the file that the job writes */
  bool is_created; /* by this process */
} output;

static _Noreturn void await_background(pid_t child, int accepted) {
  char byte;
  int status;
  if (read(accepted, &byte, 1) == 1) _exit(0);
  if (waitpid(child, &status, 0) != child) _exit(STATUS_FAILED);
  if (WIFSIGNALED(status)) signals_die_by(WTERMSIG(status));
  _exit(WEXITSTATUS(status));
}

/* A caller waits for the end of the pipes and sockets that it has passed on, as in `id=$(mexec -d … 3>&1)`. */
static void close_inherited_writers(char **arguments) {
  for (char **each = arguments; *each != NULL; each++)
    if (descriptor_in_path(*each) >= 0) return;
  DIR *files = opendir("/proc/self/fd");
  if (files == NULL) return;
  for (const struct dirent *entry; (entry = readdir(files)) != NULL;) {
    const int file = atoi(entry->d_name);
    struct stat status;
    if (file <= STDERR_FILENO || fcntl(file, F_GETFD) != 0 || fstat(file, &status) != 0) continue;
    if (!S_ISREG(status.st_mode) && (fcntl(file, F_GETFL) & O_ACCMODE) != O_RDONLY) close(file);
  }
  closedir(files);
}

static void remove_unused_output(void) {
  if (!has_returned && output.is_created) unlink(output.path);
}

void detach_refuse_without_agent(void) {
  if (!detach_has_begun() || !is_agent_installed()) return;
  say("cannot submit the job: the agent of this machine is not running\n"
      "try: systemctl status provision-agent (on a node), provision status (on the head)");
  exit(STATUS_FAILED);
}

void detach_begin(char **arguments) {
  int ends[2];
  /* No other file may get the number of a closed standard descriptor. */
  for (int file = 0; file <= STDERR_FILENO; file++)
    if (fcntl(file, F_GETFD) < 0 && open("/dev/null", O_RDWR) < 0) exit(STATUS_FAILED);
  await_installed_agent();
  const pid_t child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
  if (child < 0) {
    say("cannot start a process: %s", strerror(errno));
    exit(STATUS_FAILED);
  }
  close(ends[child > 0]);
  if (child > 0) await_background(child, ends[0]);
  caller = ends[1];
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  close_inherited_writers(arguments);
  atexit(remove_unused_output);
}

void detach_return(void) {
  if (caller < 0) return;
  has_returned = true;
  prctl(PR_SET_PDEATHSIG, 0);
  prctl(PR_SET_NAME, BACKGROUND_NAME);
  setsid();
  /* A caller that has stopped reading must not end the job. */
  const sighandler_t before = signal(SIGPIPE, SIG_IGN);
  dprintf(STDOUT_FILENO, "%s\n", own_job_name());
  const int null = open("/dev/null", O_RDWR);
  for (int file = 0; file <= STDERR_FILENO; file++) dup2(null, file);
  close(null);
  if (write(caller, "", 1) < 0) errno = 0;
  signal(SIGPIPE, before);
  close(caller);
  caller = -1;
}

bool detach_has_begun(void) { return caller >= 0 || has_returned; }

bool detach_has_returned(void) { return has_returned; }

bool detach_is_background(pid_t pid) {
  char path[32], name[32] = "";
  snprintf(path, sizeof path, "/proc/%d/comm", pid);
  const int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return false;
  const bool is_read = read(file, name, sizeof name - 1) > 0;
  close(file);
  return is_read && strcmp(name, BACKGROUND_NAME "\n") == 0;
}

char *detach_expand(const char *pattern) {
  struct buffer text = {0};
  for (const char *at = pattern; *at != '\0'; at++) {
    if (at[0] == '%' && at[1] == 'j') buffer_add(&text, own_job_name(), strlen(own_job_name()));
    else buffer_add8(&text, (uint8_t)*at);
    if (at[0] == '%' && (at[1] == 'j' || at[1] == '%')) at++;
  }
  buffer_add8(&text, '\0');
  return (char *)text.data;
}

/* Returns the absolute path of `name` in `directory`, which may be NULL or relative. */
static char *path_in(const char *directory, const char *name) {
  char here[PATH_MAX] = ".", *path;
  if (name[0] == '/') return must(strdup(name));
  if (directory == NULL) directory = getcwd(here, sizeof here) != NULL ? here : "/proc/self/cwd";
  else directory = path_in(NULL, directory);
  return must(asprintf(&path, "%s/%s", directory, name) < 0 ? NULL : path);
}

/* Creates the file, or checks that it can be written. Without `pattern`, it takes a name that no file has. Returns the name, or NULL. */
static char *create_output(const char *directory, const char *pattern) {
  for (unsigned attempt = 0;; attempt++) {
    char numbered[32];
    snprintf(numbered, sizeof numbered, "mexec-%%j.%u.out", attempt);
    char *name = detach_expand(pattern != NULL ? pattern : attempt == 0 ? "mexec-%j.out" : numbered);
    output.path = path_in(directory, name);
    if (!output.is_here) return name;
    const int file = open(output.path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
    output.is_created = file >= 0;
    if (output.is_created) close(file);
    else if (errno == EEXIST && pattern == NULL) continue;
    /* An existing file is not opened, because the reader of a named pipe would see its end. A link can lead to a new file. */
    if (output.is_created || (errno == EEXIST && (eaccess(output.path, W_OK) == 0 || errno == ENOENT))) return name;
    say("cannot write %s: %s", name, strerror(errno));
    return NULL;
  }
}

bool detach_prepare_command(struct run_options *options) {
  struct buffer request = {0}, reply = {0};
  char id[128];
  int is_shared = 0;
  json_text(&request, "kind", "job-id");
  json_text(&request, "output", path_in(options->directory, options->output != NULL ? options->output : "."));
  if (query_agent(&request, &reply) && sscanf((char *)buffer_bytes(&reply), "%127s %d", id, &is_shared) == 2) own_job_set_id(id);
  else detach_refuse_without_agent();
  const bool has_chosen_nodes = options->nodes != NULL || architecture_is_foreign(options->architecture);
  if (!has_chosen_nodes && options->directory != NULL && eaccess(options->directory, X_OK) != 0) {
    say("cannot change directory to %s: %s", options->directory, strerror(errno));
    return false;
  }
  output.is_here = is_shared || !has_chosen_nodes;
  options->output = create_output(options->directory, options->output);
  return options->output != NULL;
}

bool detach_prepare_list(void) {
  output.is_here = true;
  return create_output(NULL, NULL) != NULL;
}

bool detach_redirect(void) {
  const int file = open(output.path, O_WRONLY | O_CREAT | O_APPEND, 0666);
  if (file < 0) return false;
  output.is_here = true;
  detach_return();
  dup2(file, STDOUT_FILENO);
  dup2(file, STDERR_FILENO);
  close(file);
  return true;
}

static bool ends_inside_line(const struct stat *status) {
  char last = '\n';
  const int file = S_ISREG(status->st_mode) ? open(output.path, O_RDONLY | O_CLOEXEC) : -1;
  if (file < 0) return false;
  const bool is_read = pread(file, &last, 1, status->st_size - 1) == 1;
  close(file);
  return is_read && last != '\n';
}

void detach_append(const char *line) {
  struct stat status;
  const int file = output.is_here ? open(output.path, O_WRONLY | O_CREAT | O_APPEND | O_NONBLOCK | O_CLOEXEC, 0666) : -1;
  if (file < 0) return;
  dprintf(file, "%s%s\n", fstat(file, &status) == 0 && ends_inside_line(&status) ? "\n" : "", line);
  close(file);
}
