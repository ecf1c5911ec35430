#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../client/client.h"

int mps_main(int argc, char **argv) {
  static const struct option known[] = {{"all", no_argument, NULL, 'a'},   {"nodes", required_argument, NULL, 'n'}, {"json", no_argument, NULL, 'j'},
                                        {"ended", no_argument, NULL, 'e'}, {"wait", no_argument, NULL, 'w'},        {"help", no_argument, NULL, 'h'},
                                        {NULL, 0, NULL, 0}};
  struct buffer request = {0}, ids = {0};
  bool all = false, has_nodes = false, ended = false, waits = false;
  for (int option; (option = getopt_long(argc, argv, "an:ewh", known, NULL)) != -1;) {
    switch (option) {
      case 'a': all = true; break;
      case 'n': has_nodes = true; json_text(&request, "nodes", optarg); break;
      case 'j': json_flag(&request, "json", true); break;
      case 'e': ended = true; break;
      case 'w': waits = true; break;
      case 'h': fputs(mps_help, stdout); return 0;
      default: fputs("try: mps --help\n", stderr); return STATUS_USAGE;
    }
  }
  if (optind < argc && !ended && !waits) usage_fault("mps", "unexpected argument \"%s\"", argv[optind]);
  if (ended && waits) usage_fault("mps", "--ended and --wait cannot be combined; mps --wait --json prints the records");
  if (has_nodes && (ended || waits)) usage_fault("mps", "--nodes cannot be combined with --ended or --wait");
  if (all && waits) usage_fault("mps", "--all cannot be combined with --wait; name the jobs of other users");
  for (int at = optind; at < argc; at++) {
    /* An empty variable in a script must not stand for all jobs. */
    if (argv[at][strspn(argv[at], " \t\n")] == '\0') usage_fault("mps", "a job ID is empty");
    buffer_add(&ids, argv[at], strlen(argv[at]));
    buffer_add8(&ids, ' ');
  }
  buffer_add8(&ids, '\0');
  json_text(&request, "kind", waits ? "wait" : ended ? "ended" : "jobs");
  json_flag(&request, "all", all);
  json_text(&request, "ids", (const char *)buffer_bytes(&ids));
  free(ids.data);
  const char *own = getenv("MEXEC_JOB");
  if (own != NULL) json_text(&request, "ownJob", own);
  json_table_width(&request, STDOUT_FILENO);
  buffer_add8(&request, '}');
  return ask_agent(&request);
}
