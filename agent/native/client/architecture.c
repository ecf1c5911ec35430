#include "architecture.h"

#include <string.h>

#include "client.h"

#ifdef __aarch64__
#define OWN_ARCHITECTURE "arm64"
#else
#define OWN_ARCHITECTURE "amd64"
#endif

const char *architecture_parse(const char *program, const char *text) {
  if (strcmp(text, "amd64") == 0 || strcmp(text, "x86_64") == 0) return "amd64";
  if (strcmp(text, "arm64") == 0 || strcmp(text, "aarch64") == 0) return "arm64";
  if (strcmp(text, "any") == 0) return "any";
  usage_fault(program, "--architecture: expected amd64, arm64 or any, got \"%s\"", text);
}

const char *architecture_or_own(const char *architecture) { return architecture != NULL ? architecture : OWN_ARCHITECTURE; }

bool architecture_is_foreign(const char *architecture) {
  return architecture != NULL && strcmp(architecture, "any") != 0 && strcmp(architecture, OWN_ARCHITECTURE) != 0;
}
