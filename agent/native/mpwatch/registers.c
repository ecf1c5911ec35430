#define _GNU_SOURCE
#include "registers.h"

#include <elf.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/uio.h>
#include <sys/user.h>

bool read_arguments(pid_t pid, unsigned long long *arguments) {
  struct user_regs_struct registers;
#ifdef __x86_64__
  /* User-mode Linux 6.1, in which the benchmark runs, lacks PTRACE_GETREGSET. */
  if (ptrace(PTRACE_GETREGS, pid, 0, &registers) != 0) return false;
  memcpy(arguments, (unsigned long long[]){registers.rdi, registers.rsi, registers.rdx, registers.r10, registers.r8}, 5 * sizeof *arguments);
#else
  if (ptrace(PTRACE_GETREGSET, pid, NT_PRSTATUS, &(struct iovec){&registers, sizeof registers}) != 0) return false;
  memcpy(arguments, registers.regs, 5 * sizeof *arguments);
#endif
  return true;
}

/* The kernel skips a call whose number is -1, and returns the value in the result register (seccomp(2)). */
bool fail_call(pid_t pid, int error) {
  struct user_regs_struct registers;
#ifdef __x86_64__
  if (ptrace(PTRACE_GETREGS, pid, 0, &registers) != 0) return false;
  registers.orig_rax = -1ull;
  registers.rax = -(unsigned long long)error;
  return ptrace(PTRACE_SETREGS, pid, 0, &registers) == 0;
#else
  struct iovec all = {&registers, sizeof registers}, number = {&(int){-1}, sizeof(int)};
  if (ptrace(PTRACE_GETREGSET, pid, NT_PRSTATUS, &all) != 0) return false;
  registers.regs[0] = -(unsigned long long)error;
  return ptrace(PTRACE_SETREGSET, pid, NT_PRSTATUS, &all) == 0 && ptrace(PTRACE_SETREGSET, pid, NT_ARM_SYSTEM_CALL, &number) == 0;
#endif
}
