#include "numbers.h"

uint64_t primes_below(unsigned limit) {
  bool *composite = calloc(limit, sizeof *composite);
  uint64_t count = 0;
  if (composite == NULL) abort();
  for (uint64_t n = 2; n < limit; n++) {
    if (composite[n]) continue;
    count++;
    for (uint64_t multiple = n * n; multiple < limit; multiple += n) composite[multiple] = true;
  }
  free(composite);
  return count;
}
