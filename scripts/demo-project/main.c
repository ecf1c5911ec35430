#include "numbers.h"

static void print(const char *name, uint64_t value) { printf("%s: %" PRIu64 "\n", name, value); }

int main(void) {
  print("primes below 1,000,000", primes_below(1000000));
  print("solutions for 8 queens", queens(8));
  print("partitions of 100", partitions(100));
  print("Fibonacci number 90", fibonacci(90));
  print("Collatz steps from 27", collatz_steps(27));
  print("Catalan number 20", catalan(20));
  print("derangements of 10", derangements(10));
  print("largest perfect number below 10,000", largest_perfect_below(10000));
  print("Josephus position among 41", josephus(41));
  print("Bell number 10", bell(10));
  print("totient of 1,000,000", totient(1000000));
}
