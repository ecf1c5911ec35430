#include "numbers.h"

/* Each argument has a bit for every square of the next row that a queen attacks in one direction. */
static uint64_t place(unsigned all, unsigned columns, unsigned left, unsigned right) {
  uint64_t count = columns == all;
  for (unsigned open = all & ~(columns | left | right); open != 0; open &= open - 1) {
    const unsigned square = open & -open;
    count += place(all, columns | square, (left | square) << 1, (right | square) >> 1);
  }
  return count;
}

uint64_t queens(unsigned size) { return place((1u << size) - 1, 0, 0, 0); }
