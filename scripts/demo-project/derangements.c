#include "numbers.h"

uint64_t derangements(unsigned n) {
  uint64_t count = 1;
  for (unsigned i = 1; i <= n; i++) count = i % 2 == 0 ? i * count + 1 : i * count - 1;
  return count;
}
