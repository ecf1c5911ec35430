#define _GNU_SOURCE
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "../client/client.h"

static unsigned signal_number(const char *text) {
  const char *name = strncasecmp(text, "SIG", 3) == 0 ? text + 3 : text;
  for (int i = 1; i < NSIG; i++) {
    const char *known = sigabbrev_np(i);
    if (known != NULL && strcasecmp(known, name) == 0) return (unsigned)i;
  }
  char *end;
  const unsigned long number = strtoul(text, &end, 10);
  if (end == text || *end != '\0' || number < 1 || number > 64) usage_fault("mkill", "unknown signal \"%s\"", text);
  return (unsigned)number;
}

/* Without a job, it signals all of the caller's. */
static int request_signal(const char *job, unsigned number) {
  struct buffer request = {0};
  json_text(&request, "kind", job != NULL ? "kill" : "kill-mine");
  if (job != NULL) json_text(&request, "job", job);
  json_number(&request, "signal", number);
  buffer_add8(&request, '}');
  const int status = ask_agent(&request);
  free(request.data);
  return status;
}

int mkill_main(int argc, char **argv) {
  unsigned number = SIGTERM;
  bool mine = false;
  int at = 1;
  for (; at < argc && argv[at][0] == '-' && argv[at][1] != '\0'; at++) {
    const char *word = argv[at];
    if (strcmp(word, "--") == 0) { at++; break; }
    if (strcmp(word, "-h") == 0 || strcmp(word, "--help") == 0) {
      fputs(mkill_help, stdout);
      return 0;
    }
    if (strcmp(word, "--mine") == 0) mine = true;
    else if (strncmp(word, "--signal=", 9) == 0) number = signal_number(word + 9);
    else if (strcmp(word, "-s") == 0 || strcmp(word, "--signal") == 0) {
      if (++at == argc) usage_fault("mkill", "%s requires a signal name or number", word);
      number = signal_number(argv[at]);
    } else number = signal_number(word + 1);
  }
  if (mine && at < argc) usage_fault("mkill", "--mine cannot be combined with job IDs");
  if (mine) return request_signal(NULL, number);
  if (at == argc) usage_fault("mkill", "missing job ID; run mps to list jobs");
  int status = 0;
  for (; at < argc; at++) {
    const int one = request_signal(argv[at], number);
    if (one > status) status = one;
  }
  return status;
}
