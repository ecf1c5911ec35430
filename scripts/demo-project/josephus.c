#include "numbers.h"

/* Returns the position of the last one left in a circle from which every third is removed. */
uint64_t josephus(unsigned people) {
  unsigned position = 0;
  for (unsigned size = 2; size <= people; size++) position = (position + 3) % size;
  return position + 1;
}
