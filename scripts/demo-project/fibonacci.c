#include "numbers.h"

uint64_t fibonacci(unsigned n) {
  uint64_t current = 0, next = 1;
  while (n-- > 0) {
    next += current;
    current = next - current;
  }
  return current;
}
