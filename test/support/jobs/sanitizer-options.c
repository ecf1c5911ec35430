/* The sanitizers' options are compiled in, because mexecd and the tests start programs with environments of their own.
   REPORT_PATH is the prefix of the files that get the reports, so that the report of any process is found. */
#ifndef REPORT_PATH
#define REPORT_PATH "stderr"
#endif

const char *__asan_default_options(void);
const char *__ubsan_default_options(void);

/* The commands leave their memory to the kernel when they exit, so the search for leaks is off. */
const char *__asan_default_options(void) { return "log_path=" REPORT_PATH ":detect_leaks=0:detect_stack_use_after_return=1"; }

const char *__ubsan_default_options(void) { return "log_path=" REPORT_PATH ":print_stacktrace=1"; }
