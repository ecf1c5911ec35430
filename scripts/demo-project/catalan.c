#include "numbers.h"

uint64_t catalan(unsigned n) {
  uint64_t value = 1;
  for (unsigned i = 0; i < n; i++) value = value * (4 * i + 2) / (i + 2);
  return value;
}
