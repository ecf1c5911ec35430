#include "numbers.h"

uint64_t bell(unsigned n) {
  uint64_t diagonal[n + 1];
  diagonal[0] = 1;
  for (unsigned row = 1; row < n; row++) {
    diagonal[row] = diagonal[0];
    for (unsigned i = row; i > 0; i--) diagonal[i - 1] += diagonal[i];
  }
  return diagonal[0];
}
