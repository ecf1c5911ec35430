#define _GNU_SOURCE
#include "agent-absence.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "../mexecd/endpoint.h"
#include "client.h"
#include "query.h"

#define WAIT_MS 15000
#define CHECK_MS 100

bool is_agent_installed(void) {
  char ids[PATH_MAX];
  const int error = errno;
  /* An agent creates this file when it starts (agent/cluster/jobs/job-ids.ts). Before that, a node has the agent's configuration. */
  snprintf(ids, sizeof ids, "%s.ids", agent_socket());
  const bool is_usual = strcmp(agent_socket(), USUAL_AGENT_SOCKET) == 0;
  const bool is_installed = access(ids, F_OK) == 0 || (is_usual && access("/etc/provision/agent.json", F_OK) == 0);
  errno = error;
  return is_installed;
}

/* An agent accepts connections before it knows its cluster, so only an answer shows that it is back. */
static bool agent_answers(void) {
  struct buffer request = {0}, reply = {0};
  json_text(&request, "kind", "shared");
  const bool has_answered = query_agent(&request, &reply);
  free(reply.data);
  return has_answered;
}

static bool await_answer(int64_t wait_ms) {
  for (const int64_t until_ms = monotonic_ms() + wait_ms; is_agent_installed() && monotonic_ms() < until_ms; poll(NULL, 0, CHECK_MS))
    if (agent_answers()) return true;
  return false;
}

void await_installed_agent(void) { await_answer(WAIT_MS); }

bool await_restarting_agent(void) {
  char path[PATH_MAX];
  struct stat directory;
  const int error = errno;
  snprintf(path, sizeof path, "%s", agent_socket());
  /* The removal of the socket has changed its directory. */
  const int64_t away_ms = stat(dirname(path), &directory) == 0 ? 1000 * (int64_t)(time(NULL) - directory.st_mtime) : WAIT_MS;
  const bool is_back = await_answer(away_ms > 0 ? WAIT_MS - away_ms : WAIT_MS);
  errno = error;
  return is_back;
}
