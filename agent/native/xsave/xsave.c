#include "xsave.h"

#include <stdio.h>

#ifdef __x86_64__
#include <cpuid.h>

#define XSAVE_LEAF 0xd

int xsave_main(void) {
  unsigned eax = 0, ebx = 0, ecx = 0, edx = 0, enabled = 0, supported = 0;
  /* Both sizes stay 0 on a CPU without XSAVE, as they do in CRIU's record. */
  if (__get_cpuid(1, &eax, &ebx, &ecx, &edx) && (ecx & bit_XSAVE)) __get_cpuid_count(XSAVE_LEAF, 0, &eax, &enabled, &supported, &edx);
  return printf("%u %u\n", enabled, supported) < 0;
}
#else
int xsave_main(void) { return 0; }
#endif
