#include "numbers.h"

uint64_t collatz_steps(unsigned start) {
  uint64_t steps = 0;
  for (uint64_t n = start; n != 1; steps++) n = n % 2 == 0 ? n / 2 : 3 * n + 1;
  return steps;
}
