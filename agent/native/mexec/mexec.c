/* Parses the command line of mexec. */
#define _GNU_SOURCE
#include <errno.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../client/architecture.h"
#include "../client/client.h"
#include "../client/detach.h"
#include "../client/environment.h"
#include "../task-list/task-list.h"

extern char **environ;

static unsigned long whole_number(const char *program, const char *option, const char *text, unsigned long most) {
  char *end;
  errno = 0;
  const unsigned long number = strtoul(text, &end, 10);
  if (errno != 0 || end == text || *end != '\0' || text[0] == '-' || number > most)
    usage_fault(program, "%s: expected an integer from 0 to %lu, got \"%s\"", option, most, text);
  return number;
}

/* Parses a size such as 500M or 2G. Returns MiB, rounded up. */
static uint64_t memory_size(const char *text) {
  char *end;
  errno = 0;
  const double number = strtod(text, &end);
  const char *units = "KMGT", *unit = *end == '\0' ? NULL : strchr(units, *end & ~0x20);
  double bytes = number;
  if (*end == '\0') bytes *= 1048576;
  else if (unit != NULL && *unit != '\0')
    for (const char *each = units; each <= unit; each++) bytes *= 1024;
  else usage_fault("mexec", "--memory: expected a size such as 500M or 2G, got \"%s\"", text);
  const char *rest = *end == '\0' ? end : end + 1;
  if (strcmp(rest, "") != 0 && strcmp(rest, "B") != 0 && strcmp(rest, "iB") != 0) usage_fault("mexec", "--memory: expected a size such as 500M or 2G, got \"%s\"", text);
  if (errno != 0 || end == text || !(bytes > 0) || bytes > 1e15) usage_fault("mexec", "--memory: expected a size such as 500M or 2G, got \"%s\"", text);
  return (uint64_t)((bytes + 1048575) / 1048576);
}

/* Parses a time such as 90, 1.5h or 1h30m. Returns milliseconds, rounded up. */
static int64_t time_limit(const char *text) {
  static const char units[] = "smhd";
  static const double unit_seconds[] = {1, 60, 3600, 86400};
  double seconds = 0;
  const char *at = text;
  for (size_t digits; (digits = strspn(at, "0123456789.")) > 0;) {
    char *end;
    const double number = strtod(at, &end);
    const char *unit = *end != '\0' ? strchr(units, *end) : at == text ? units : NULL;
    if (end != at + digits || unit == NULL) break;
    seconds += number * unit_seconds[unit - units];
    at = end + (*end != '\0');
  }
  if (*at != '\0' || seconds <= 0 || seconds > 1e9)
    usage_fault("mexec", "--timeout: expected a time such as 90s, 10m or 1h30m, got \"%s\"", text);
  return (int64_t)(seconds * 1000) + 1;
}

static bool is_named(const char *entry, const char *name, size_t length) { return strncmp(entry, name, length) == 0 && entry[length] == '='; }

static bool is_always_passed(const char *entry) {
  static const char *const names[] = {"HOME", "LANG", "LOGNAME", "PATH", "SHELL", "TERM", "USER"};
  for (size_t i = 0; i < sizeof names / sizeof *names; i++)
    if (is_named(entry, names[i], strlen(names[i]))) return true;
  return strncmp(entry, "LC_", 3) == 0;
}

/* Builds the command's environment from the -e options. NAME=VALUE sets a variable. A plain NAME passes that variable on; the unnamed
 * variables are then dropped, except those in is_always_passed. */
static char **chosen_environment(char **words, size_t count) {
  size_t before = 0, kept = 0;
  bool some_only = false;
  while (environ[before] != NULL) before++;
  for (size_t i = 0; i < count; i++) some_only = some_only || strchr(words[i], '=') == NULL;
  char **environment = must(calloc(before + count + 3, sizeof *environment));
  for (size_t i = 0; i < before; i++) {
    bool passed = !some_only || is_always_passed(environ[i]);
    for (size_t k = 0; k < count; k++) {
      const char *equals = strchr(words[k], '=');
      if (equals == NULL) passed = passed || is_named(environ[i], words[k], strlen(words[k])) || is_exported_function(environ[i], words[k]);
      else if (is_named(environ[i], words[k], (size_t)(equals - words[k]))) { passed = false; break; }
    }
    if (passed) environment[kept++] = environ[i];
  }
  for (size_t k = 0; k < count; k++)
    if (strchr(words[k], '=') != NULL) environment[kept++] = words[k];
  return environment;
}

/* A nested job with its own --cores must not keep the number of threads that mexec has set for the outer job. */
static void drop_outer_threads(void) {
  const char *threads = getenv("OMP_NUM_THREADS"), *set_by_mexec = getenv("MEXEC_THREADS");
  if (threads != NULL && set_by_mexec != NULL && strcmp(threads, set_by_mexec) == 0) unsetenv("OMP_NUM_THREADS");
  unsetenv("MEXEC_THREADS");
}

/* chosen_environment leaves space for two variables. */
static void set_to_cores(struct run_options *options, const char *name) {
  char *entry, **end = options->environment;
  must(asprintf(&entry, "%s=%u", name, options->cores) < 0 ? NULL : entry);
  while (end != NULL && *end != NULL) end++;
  if (end != NULL) *end = entry;
  else putenv(entry);
}

/* OpenMP and most numerical libraries would start a thread for each core of the node. */
static void limit_threads(struct run_options *options) {
  if (options->cores == 0 || variable_in(options->environment != NULL ? options->environment : environ, "OMP_NUM_THREADS") != NULL) return;
  set_to_cores(options, "OMP_NUM_THREADS");
  set_to_cores(options, "MEXEC_THREADS");
}

/* Without a command, a question is about one that needs no files and has never run. */
static void prepare_question(struct run_options *options, const struct list_options *list) {
  static char *any[] = {"true", NULL};
  options->why = options->no_stdin = true;
  options->json = list->json;
  if (options->arguments[0] != NULL) return;
  options->arguments = any;
  options->command = "(none)";
}

enum long_option {
  OPTION_CORES = 256, OPTION_RETRY, OPTION_WHY, OPTION_MIGRATABLE, OPTION_MIGRATE, OPTION_ARCHITECTURE, OPTION_NOW,
  OPTION_LIST, OPTION_FRESH, OPTION_KEEP_FINISHED, OPTION_DRY_RUN, OPTION_JSON, OPTION_SHELL, OPTION_TIMEOUT
};

static const struct option mexec_options[] = {
    {"nodes", required_argument, NULL, 'n'},   {"best", no_argument, NULL, 'b'},
    {"all", no_argument, NULL, 'a'},           {"memory", required_argument, NULL, 'm'},
    {"cores", required_argument, NULL, OPTION_CORES}, {"why", no_argument, NULL, OPTION_WHY},
    {"chdir", required_argument, NULL, 'C'},   {"env", required_argument, NULL, 'e'},
    {"tty", no_argument, NULL, 't'},           {"no-stdin", no_argument, NULL, 'N'},
    {"retry", required_argument, NULL, OPTION_RETRY}, {"detach", no_argument, NULL, 'd'},
    {"output", required_argument, NULL, 'o'},  {"verbose", no_argument, NULL, 'v'},
    {"migratable", no_argument, NULL, OPTION_MIGRATABLE}, {"migrate", no_argument, NULL, OPTION_MIGRATE},
    {"architecture", required_argument, NULL, OPTION_ARCHITECTURE}, {"now", no_argument, NULL, OPTION_NOW},
    {"list", required_argument, NULL, OPTION_LIST}, {"jobs", required_argument, NULL, 'j'},
    {"fresh", no_argument, NULL, OPTION_FRESH}, {"dry-run", no_argument, NULL, OPTION_DRY_RUN},
    {"json", no_argument, NULL, OPTION_JSON},  {"keep-finished", no_argument, NULL, OPTION_KEEP_FINISHED},
    {"shell", required_argument, NULL, OPTION_SHELL}, {"timeout", required_argument, NULL, OPTION_TIMEOUT},
    /* These are short forms of --detach, --tty, --memory and --all. As abbreviations they would also match newer options. */
    {"d", no_argument, NULL, 'd'},             {"t", no_argument, NULL, 't'},
    {"m", required_argument, NULL, 'm'},       {"a", no_argument, NULL, 'a'},
    {"help", no_argument, NULL, 'h'},          {NULL, 0, NULL, 0}};

/* A file that the caller has as its input too belongs to a loop or a script, and is not meant for the command. */
static bool has_own_input_file(void) {
  char path[32];
  struct stat own, callers;
  snprintf(path, sizeof path, "/proc/%d/fd/0", getppid());
  if (fstat(STDIN_FILENO, &own) != 0 || !S_ISREG(own.st_mode) || own.st_size == 0 || stat(path, &callers) != 0) return false;
  return own.st_dev != callers.st_dev || own.st_ino != callers.st_ino;
}

static void check_together(const struct run_options *options) {
  if (options->arguments[0] == NULL) usage_fault("mexec", "missing command");
  if (options->all && (options->tty || options->detach || options->retries > 0)) usage_fault("mexec", "--all cannot be combined with --tty, --detach or --retry");
  if (options->detach && options->retries > 0)
    usage_fault("mexec", "--retry cannot be combined with --detach for one command; put it in a file, and use --detach --list FILE");
  if (options->tty && options->detach) usage_fault("mexec", "--tty cannot be combined with --detach: a detached command has no terminal");
  if (options->detach && !options->no_stdin && has_own_input_file())
    usage_fault("mexec", "a detached command cannot read this input; redirect it inside the job, as in sh -c './simulate < input', or add --no-stdin");
  if (options->migratable && (options->all || options->tty)) usage_fault("mexec", "--migratable cannot be combined with --all or --tty");
  if (options->output != NULL && !options->detach) usage_fault("mexec", "--output requires --detach; otherwise redirect the output with >");
  if (options->output != NULL && options->output[0] == '\0') usage_fault("mexec", "--output: expected a file, got an empty name");
}

static void check_list(const struct list_options *list, const struct run_options *options) {
  if (list->path == NULL && (list->jobs > 0 || list->fresh)) usage_fault("mexec", "--jobs and --fresh require --list");
  if (list->path == NULL && list->json && !options->why) usage_fault("mexec", "--json requires --why, --list or --migrate");
  if (list->keep_finished && (list->path == NULL || list->fresh)) usage_fault("mexec", "--keep-finished requires --list, and cannot be combined with --fresh");
  if (list->path == NULL && list->shell != NULL) usage_fault("mexec", "--shell requires --list");
  if (list->path == NULL) return;
  if (options->arguments[0] != NULL) usage_fault("mexec", "--list: unexpected argument \"%s\"; the commands come from the list", options->arguments[0]);
  if (options->all || options->tty || options->now || options->why)
    usage_fault("mexec", "--list cannot be combined with --all, --tty, --now or --why");
  if (options->output != NULL && options->output[0] == '\0') usage_fault("mexec", "--output: expected a directory, got an empty name");
}

/* mexec --migrate [--dry-run] [--json] JOB [NODE] */
static int migrate_main(int argc, char **argv) {
  static const struct option known[] = {{"migrate", no_argument, NULL, OPTION_MIGRATE}, {"dry-run", no_argument, NULL, 'r'},
                                        {"json", no_argument, NULL, 'j'}, {"help", no_argument, NULL, 'h'}, {NULL, 0, NULL, 0}};
  struct buffer request = {0};
  json_text(&request, "kind", "migrate");
  optind = 0;
  for (int option; (option = getopt_long(argc, argv, "h", known, NULL)) != -1;) {
    switch (option) {
      case OPTION_MIGRATE: break;
      case 'r': json_flag(&request, "dryRun", true); break;
      case 'j': json_flag(&request, "json", true); break;
      case 'h': fputs(mexec_help, stdout); return 0;
      default: fputs("try: mexec --help\n", stderr); return STATUS_USAGE;
    }
  }
  if (optind == argc) usage_fault("mexec", "--migrate: missing job ID; run mps to list jobs");
  if (argc - optind > 2) usage_fault("mexec", "--migrate: unexpected argument \"%s\"", argv[optind + 2]);
  json_text(&request, "job", argv[optind]);
  if (argc - optind == 2) json_text(&request, "node", argv[optind + 1]);
  buffer_add8(&request, '}');
  return ask_agent(&request);
}

int mexec_main(int argc, char **argv) {
  struct run_options options = {0};
  struct list_options list = {0};
  bool has_retries = false;
  char **words = must(calloc((size_t)argc, sizeof *words));
  size_t word_count = 0;
  for (int option; (option = getopt_long(argc, argv, "+n:bam:C:e:tNdo:j:vh", mexec_options, NULL)) != -1;) {
    switch (option) {
      case 'n': options.nodes = optarg; break;
      case 'b': options.best = true; break;
      case 'a': options.all = true; break;
      case 'm': options.memory_mib = memory_size(optarg); break;
      case OPTION_CORES: options.cores = (unsigned)whole_number("mexec", "--cores", optarg, 4095); break;
      case OPTION_ARCHITECTURE: options.architecture = architecture_parse("mexec", optarg); break;
      case OPTION_NOW: options.now = true; break;
      case OPTION_WHY: options.why = true; break;
      case OPTION_MIGRATABLE: options.migratable = true; break;
      case OPTION_MIGRATE: return migrate_main(argc, argv);
      case 'C': options.directory = optarg; break;
      case 'e': words[word_count++] = optarg; break;
      case 't': options.tty = true; break;
      case 'N': options.no_stdin = true; break;
      case OPTION_RETRY:
        options.retries = (unsigned)whole_number("mexec", "--retry", optarg, 100);
        has_retries = true;
        break;
      case OPTION_LIST:
        if (list.path != NULL) usage_fault("mexec", "--list can be given only once; join the files with cat, and use --list -");
        list.path = optarg;
        break;
      case 'j': list.jobs = (unsigned)whole_number("mexec", "--jobs", optarg, MAX_RUNNING_TASKS); break;
      case OPTION_SHELL: list.shell = optarg; break;
      case OPTION_TIMEOUT: options.timeout_ms = time_limit(optarg); break;
      case OPTION_FRESH: list.fresh = true; break;
      case OPTION_KEEP_FINISHED: list.keep_finished = true; break;
      case OPTION_DRY_RUN: list.dry_run = true; break;
      case OPTION_JSON: list.json = true; break;
      case 'd': options.detach = true; break;
      case 'o': options.output = optarg; break;
      case 'v': options.verbose = true; break;
      case 'h': fputs(mexec_help, stdout); return 0;
      default: fputs("try: mexec --help\n", stderr); return STATUS_USAGE;
    }
  }
  options.arguments = argv + optind;
  list.variables = words;
  if (options.cores > 0) drop_outer_threads();
  if (word_count > 0) options.environment = chosen_environment(words, word_count);
  if (options.all) options.no_stdin = true;
  limit_threads(&options);
  if (list.path == NULL && (options.why || list.dry_run)) prepare_question(&options, &list);
  check_list(&list, &options);
  if (list.path != NULL) {
    if (!has_retries) options.retries = TASK_RETRIES;
    /* The list enforces the time limit of its tasks, and is the only part that is detached. */
    list.timeout_ms = options.timeout_ms;
    list.detach = options.detach && !list.dry_run;
    options.detach = false;
    if (list.detach) detach_begin(options.arguments);
    return task_list_main(&list, &options);
  }
  check_together(&options);
  if (options.detach && !options.why) {
    detach_begin(options.arguments);
    if (!detach_prepare_command(&options)) return STATUS_FAILED;
  }
  return run_command(&options);
}
