#include "numbers.h"

uint64_t totient(unsigned n) {
  unsigned count = n;
  for (unsigned prime = 2; n > 1; prime++) {
    if (n % prime == 0) count -= count / prime;
    while (n % prime == 0) n /= prime;
  }
  return count;
}
