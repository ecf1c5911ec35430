#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

uint64_t primes_below(unsigned);
uint64_t queens(unsigned);
uint64_t partitions(unsigned);
uint64_t fibonacci(unsigned);
uint64_t collatz_steps(unsigned);
uint64_t catalan(unsigned);
uint64_t derangements(unsigned);
uint64_t largest_perfect_below(unsigned);
uint64_t josephus(unsigned);
uint64_t bell(unsigned);
uint64_t totient(unsigned);
