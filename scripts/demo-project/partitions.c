#include "numbers.h"

uint64_t partitions(unsigned n) {
  uint64_t ways[n + 1];
  for (unsigned sum = 0; sum <= n; sum++) ways[sum] = sum == 0;
  for (unsigned part = 1; part <= n; part++)
    for (unsigned sum = part; sum <= n; sum++) ways[sum] += ways[sum - part];
  return ways[n];
}
