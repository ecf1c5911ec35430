#include "numbers.h"

uint64_t largest_perfect_below(unsigned limit) {
  for (unsigned n = limit - 1; n > 1; n--) {
    unsigned sum = 1;
    for (unsigned divisor = 2; divisor * divisor < n; divisor++)
      if (n % divisor == 0) sum += divisor + n / divisor;
    if (sum == n) return n;
  }
  return 0;
}
